package repotest

import (
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
)

var release = flag.String("release", "", "write testdata/api-1.txt from the checkout of release 1 in this `folder`")

// Every name that release 1 exported is still there, with the same type.
func TestAPIOfRelease1(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the list is for linux/amd64")
	}
	const file = "testdata/api-1.txt"
	if *release != "" {
		if err := os.WriteFile(file, []byte(strings.Join(exportedAPI(t, *release), "")), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	promised, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	api := exportedAPI(t, "../../..")
	for line := range strings.Lines(string(promised)) {
		if !slices.Contains(api, line) {
			t.Errorf("removed or changed: %s", line)
		}
	}
}

// exportedAPI returns a line for each name, field and method that the module in dir offers to other modules.
func exportedAPI(t *testing.T, dir string) (api []string) {
	t.Helper()
	list := exec.Command("go", "list", "-export", "-f", `{{.Name}} {{.ImportPath}} {{.Export}}`, "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		name, path, export := f[0], f[1], f[2]
		if name == "main" || export == "" || strings.Contains(path, "/internal/") || strings.Contains(path, "/scripts/") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(export) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			api = append(api, describe(path, pkg.Scope().Lookup(name))...)
		}
	}
	return api
}

// describe returns the lines for an object and, if it is a type, for its fields and methods.
func describe(parent string, o types.Object) []string {
	if !o.Exported() {
		return nil
	}
	name := parent + "." + o.Name()
	if _, ok := o.(*types.TypeName); !ok {
		return []string{name + " " + typeText(o.Type()) + "\n"}
	}
	lines, typ := []string{name + "\n"}, o.Type()
	if s, ok := typ.Underlying().(*types.Struct); ok {
		if types.Comparable(s) {
			lines = append(lines, name+" supports ==\n")
		}
		for field := range s.Fields() {
			lines = append(lines, describe(name, field)...)
		}
	}
	if !types.IsInterface(typ) {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		lines = append(lines, describe(name, method.Obj())...)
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
