package shoal_test

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// loadAPI returns the types of package shoal, read from the compiler's export data.
func loadAPI(t *testing.T) *types.Package {
	t.Helper()
	pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(file)))
	}).Import("shoal")
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}

// reach records each named type of this module that a program can get to from typ, with the path that leads there.
func reach(found map[*types.TypeName]string, typ types.Type, path string) {
	visit := func(o types.Object) {
		if o.Exported() {
			reach(found, o.Type(), path+"."+o.Name())
		}
	}
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		for arg := range typ.TypeArgs().Types() {
			reach(found, arg, path)
		}
		name := typ.Obj()
		if found[name] != "" || name.Pkg() == nil || !strings.HasPrefix(name.Pkg().Path()+"/", "shoal/") {
			return
		}
		found[name] = path
		reach(found, typ.Underlying(), path)
		for m := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
			visit(m.Obj())
		}
	case *types.Struct:
		for f := range typ.Fields() {
			visit(f)
			if f.Embedded() { // its fields are promoted even if it is unexported
				reach(found, f.Type().Underlying(), path)
			}
		}
	case *types.Interface:
		for m := range typ.Methods() {
			visit(m)
		}
	case *types.Signature:
		reach(found, typ.Params(), path)
		reach(found, typ.Results(), path)
	case *types.Tuple:
		for v := range typ.Variables() {
			reach(found, v.Type(), path)
		}
	case *types.Map:
		reach(found, typ.Key(), path)
		reach(found, typ.Elem(), path)
	case interface{ Elem() types.Type }: // pointer, slice, array or channel
		reach(found, typ.Elem(), path)
	}
}

// A program in another module must be able to name every type that the API takes or returns. An internal or unexported
// type therefore needs an alias in package shoal.
func TestAPITypesCanBeNamed(t *testing.T) {
	scope := loadAPI(t).Scope()
	found, aliased := map[*types.TypeName]string{}, map[types.Type]bool{}
	for _, name := range scope.Names() {
		o := scope.Lookup(name)
		if !o.Exported() {
			continue
		}
		reach(found, o.Type(), name)
		if _, ok := o.(*types.TypeName); ok {
			aliased[types.Unalias(o.Type())] = true
		}
	}
	sawRow := false
	for name, path := range found {
		hidden := !name.Exported() || strings.Contains(name.Pkg().Path()+"/", "/internal/")
		if hidden && !aliased[name.Type()] {
			t.Errorf("shoal.%s uses %v, which other modules can't name", path, name.Type())
		}
		sawRow = sawRow || name.Type().String() == "shoal/report.Peer"
	}
	if !sawRow {
		t.Error("the search didn't reach report.Peer")
	}
}
