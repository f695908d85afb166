package repotest

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var release = flag.String("release", "", "`N=FOLDER`: write testdata/api-N.txt from the checkout of release N")

// releases lists what each release exported. broken holds the lines of its list that no longer apply, with the reason.
var releases = []struct {
	number string
	broken map[string]string
}{
	{"1", map[string]string{
		"shoal/fsdp.Comm requires only AllGather Begin Give Next Ready SetPhase Speed": "release 2 added Untimed, " +
			"which a Comm written for release 1 lacks; removing it would break the programs that call it",
	}},
	{"2", nil},
	{"3", nil},
}

// A program that was written for any release still compiles, and its constants mean the same.
func TestAPIOfReleases(t *testing.T) {
	if number, dir, ok := strings.Cut(*release, "="); ok {
		text := strings.Join(exportedAPI(t, dir), "\n") + "\n"
		if err := os.WriteFile(apiFile(number), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	api := map[string]bool{}
	for _, line := range exportedAPI(t, "../../..") {
		api[line] = true
	}
	for _, r := range releases {
		text, err := os.ReadFile(apiFile(r.number))
		if err != nil {
			t.Fatal(err)
		}
		promised := strings.Split(strings.TrimSpace(string(text)), "\n")
		for _, line := range promised {
			if !api[line] && r.broken[line] == "" {
				t.Errorf("removed or changed since release %s: %s", r.number, line)
			}
		}
		for line := range r.broken {
			if api[line] || !slices.Contains(promised, line) {
				t.Errorf("release %s needs no exception for: %s", r.number, line)
			}
		}
	}
}

func apiFile(number string) string { return "testdata/api-" + number + ".txt" }

// exportedAPI returns a line for each fact that other modules can rely on when they import the module in dir.
func exportedAPI(t *testing.T, dir string) (api []string) {
	t.Helper()
	src := listSources(t, dir)
	for _, path := range slices.Sorted(maps.Keys(src.listed)) {
		if p := src.listed[path]; p.DepOnly || p.Name == "main" || strings.Contains(path, "/internal/") ||
			strings.Contains(path, "/scripts/") {
			continue
		}
		pkg, err := src.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			api = append(api, describe(path, pkg.Scope().Lookup(name))...)
		}
	}
	return api
}

// sources imports packages for linux/amd64, so that every machine sees the same API. It reads only declarations, which
// is much faster than compiling for another platform.
type sources struct {
	files   *token.FileSet
	listed  map[string]listedPackage
	checked map[string]*types.Package
}

// listedPackage is what `go list -json` reports about a package.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	DepOnly, Standard     bool
}

func listSources(t *testing.T, dir string) *sources {
	t.Helper()
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Name,Dir,GoFiles,DepOnly,Standard", "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	list.Env = append(list.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	s := &sources{token.NewFileSet(), map[string]listedPackage{}, map[string]*types.Package{"unsafe": types.Unsafe}}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		s.listed[p.ImportPath] = p
	}
	return s
}

func (s *sources) Import(path string) (*types.Package, error) {
	if pkg := s.checked[path]; pkg != nil {
		return pkg, nil
	}
	p := s.listed[path]
	if p.DepOnly && !p.Standard || p.Name == "" {
		return nil, errors.New("another module") // they take seconds to read, and the API uses none of their types
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(s.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	// The missing modules cause errors. One that reaches the API changes a line of it to "invalid type".
	cfg := types.Config{Importer: s, IgnoreFuncBodies: true, Sizes: types.SizesFor("gc", "amd64"), Error: func(error) {}}
	s.checked[path], _ = cfg.Check(path, s.files, files, nil)
	return s.checked[path], nil
}

// growing matches the constants whose values a release may raise: limits, counts and versions.
var growing = regexp.MustCompile(`^(Max|Num)[A-Z]|Version$`)

// describe returns the lines for an object and, if it is a type, for its fields and methods.
func describe(parent string, o types.Object) []string {
	if !o.Exported() {
		return nil
	}
	name := parent + "." + o.Name()
	if _, ok := o.(*types.TypeName); ok {
		return slices.Concat([]string{name}, describeType(name, o.Type()), describeMethods(name, o.Type()))
	}
	lines := []string{name + " " + typeText(o.Type())}
	if c, ok := o.(*types.Const); ok && !growing.MatchString(o.Name()) {
		lines = append(lines, name+" = "+c.Val().ExactString())
	}
	if f, ok := o.Type().(*types.Signature); ok && f.Variadic() {
		lines = append(lines, name+" is variadic")
	}
	return lines
}

func describeType(name string, typ types.Type) (lines []string) {
	switch u := typ.Underlying().(type) {
	case *types.Struct:
		if types.Comparable(u) {
			lines = append(lines, name+" supports ==")
		}
		for _, field := range fields(u) {
			lines = append(lines, describe(name, field)...)
		}
	case *types.Interface:
		// A further method, exported or not, breaks every program that implements the interface. Only those in
		// kernel and below may grow, because each new op is a method.
		if !strings.HasPrefix(name, "shoal/kernel.") && !strings.HasPrefix(name, "shoal/kernel/") {
			line := name + " requires only"
			for method := range u.Methods() {
				line += " " + method.Name()
			}
			lines = append(lines, line)
		}
	default:
		lines = append(lines, name+" is "+typeText(u))
	}
	return lines
}

// fields returns the fields of s, with those that it gets from embedded structs.
func fields(s *types.Struct) (all []*types.Var) {
	for field := range s.Fields() {
		all = append(all, field)
		typ := field.Type()
		if p, ok := typ.(*types.Pointer); ok {
			typ = p.Elem()
		}
		if inner, ok := typ.Underlying().(*types.Struct); ok && field.Embedded() {
			all = append(all, slices.DeleteFunc(fields(inner), func(f *types.Var) bool {
				selected, _, _ := types.LookupFieldOrMethod(s, true, f.Pkg(), f.Name())
				return selected != f // another field hides it
			})...)
		}
	}
	return all
}

func describeMethods(name string, typ types.Type) (lines []string) {
	ofValue, concrete := types.NewMethodSet(typ), !types.IsInterface(typ)
	if concrete {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		m := method.Obj()
		lines = append(lines, describe(name, m)...)
		if concrete && m.Exported() && ofValue.Lookup(m.Pkg(), m.Name()) != nil {
			lines = append(lines, name+"."+m.Name()+" needs no pointer")
		}
	}
	return lines
}

// typeText leaves out the names of parameters and packages, since a type may move behind an alias.
func typeText(typ types.Type) string {
	switch typ := typ.(type) {
	case *types.Signature:
		return fmt.Sprintf("func(%s) (%s)", typeText(typ.Params()), typeText(typ.Results()))
	case *types.Tuple:
		var parts []string
		for v := range typ.Variables() {
			parts = append(parts, typeText(v.Type()))
		}
		return strings.Join(parts, ", ")
	}
	return types.TypeString(typ, func(*types.Package) string { return "" })
}
