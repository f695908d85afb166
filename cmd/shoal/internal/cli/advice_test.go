package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/internal/setting"
)

var (
	namesFlag  = regexp.MustCompile(`(^|[ (])--[a-z]`)
	namesField = regexp.MustCompile(`(Config|Trained)\.[A-Z]`)
)

// stringLiterals returns the strings in the non-test files that match a pattern relative to the module's root.
func stringLiterals(t *testing.T, pattern string) (list []string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("../../../..", pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files match %s: %v", pattern, err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if lit, ok := node.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				s, _ := strconv.Unquote(lit.Value) // the parser has checked it
				list = append(list, s)
			}
		}
	}
	return list
}

func TestAllAdviceHasFlags(t *testing.T) {
	for _, phrase := range stringLiterals(t, "internal/setting/advice.go") {
		if got := withFlags(phrase); !namesFlag.MatchString(got) || namesField.MatchString(got) {
			t.Errorf("%q becomes %q, want a flag and no field", phrase, got)
		}
	}
}

func TestLibraryNamesNoFlags(t *testing.T) {
	for _, dir := range []string{".", "fsdp", "runfile", "swarm", "swarm/member", "internal/checkpoint",
		"internal/data", "internal/dataserve", "internal/device", "internal/modeldir", "internal/predict",
		"internal/session", "internal/setting", "internal/source", "internal/task"} {
		for _, s := range stringLiterals(t, dir+"/*.go") {
			if namesFlag.MatchString(s) {
				t.Errorf("%s: %q names a flag: use a phrase from internal/setting", dir, s)
			}
		}
	}
}

type stuckRun struct{ localapi.Source }

func (stuckRun) Status() shoal.Status { return shoal.Status{Stuck: setting.ResumeFromLast} }

func TestNoticesAndStatusNameFlags(t *testing.T) {
	var out strings.Builder
	d := newDisplay(&out)
	d.Notice(setting.ResumeFromLast)
	d.Close()
	for _, got := range []string{out.String(), liveWithFlags{stuckRun{}}.Status().Stuck} {
		if !strings.Contains(got, "shoal up --resume") {
			t.Errorf("%q doesn't name the flag", got)
		}
	}
}
