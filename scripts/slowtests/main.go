// Command slowtests keeps CI from running a quick test twice. It finds the tests that `go test -short` may skip or
// shorten: those that reach testing.Short through any chain of names in this module.
//
//	slowtests -packages PACKAGE...   prints the packages that have such tests
//	go test -exec slowtests          runs only those tests
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "shoal"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "slowtests:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("give -packages PACKAGE..., or use it as go test's -exec")
	}
	root, err := os.Getwd()
	here := ""
	for ; err == nil && root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, missing := os.Stat(filepath.Join(root, "go.mod")); missing == nil {
			break
		}
		here = path.Join(filepath.Base(root), here)
	}
	g := newGraph(os.DirFS(root))
	if args[0] == "-packages" {
		for _, pkg := range args[1:] {
			if len(g.slowTests(strings.Replace(pkg, "./", module+"/", 1))) > 0 {
				fmt.Println(pkg)
			}
		}
		return errors.Join(err, g.err)
	}
	slow := g.slowTests(path.Join(module, here))
	if err := errors.Join(err, g.err); err != nil {
		return err
	}
	cmd := exec.Command(args[0], append(args[1:], "-test.run=^("+strings.Join(slow, "|")+")$")...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// A name is something that a package declares. Methods count as part of their type.
type name struct{ pkg, name string }

// graph says which names each declaration mentions. It reads a package when it first needs it.
type graph struct {
	files    fs.FS
	declared map[string][]string // by package
	mentions map[name][]name
	err      error
}

func newGraph(files fs.FS) *graph {
	return &graph{files: files, declared: map[string][]string{}, mentions: map[name][]name{}}
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

func (g *graph) slowTests(pkg string) (slow []string) {
	asks := func(n string) bool { return g.asks(name{pkg, n}, map[name]bool{}) }
	all := asks("TestMain")
	for _, n := range g.declared[pkg] {
		if testName.MatchString(n) && (all || asks(n)) {
			slow = append(slow, n)
		}
	}
	return slow
}

func (g *graph) asks(n name, seen map[name]bool) bool {
	if n == (name{"testing", "Short"}) {
		return true
	}
	if seen[n] {
		return false
	}
	seen[n] = true
	g.read(n.pkg)
	return slices.ContainsFunc(g.mentions[n], func(next name) bool { return g.asks(next, seen) })
}

func (g *graph) read(pkg string) {
	dir, ours := strings.CutPrefix(pkg+"/", module+"/")
	if _, done := g.declared[pkg]; done || !ours {
		return
	}
	g.declared[pkg] = nil
	files, _ := fs.Glob(g.files, dir+"*.go") // the pattern is valid
	if files == nil {
		g.err = errors.Join(g.err, fmt.Errorf("%s has no Go files", pkg))
	}
	for _, file := range files {
		text, unread := fs.ReadFile(g.files, file)
		f, err := parser.ParseFile(token.NewFileSet(), file, text, 0)
		if g.err = errors.Join(g.err, unread, err); g.err != nil {
			return
		}
		for _, d := range f.Decls {
			mentions := mentionsOf(d, f, pkg)
			for _, n := range namesOf(d) {
				g.declared[pkg] = append(g.declared[pkg], n)
				g.mentions[name{pkg, n}] = append(g.mentions[name{pkg, n}], mentions...)
			}
		}
	}
}

func namesOf(d ast.Decl) (names []string) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Recv == nil {
			return []string{d.Name.Name}
		}
		receiver, _, _ := strings.Cut(types.ExprString(d.Recv.List[0].Type), "[")
		return []string{strings.TrimPrefix(receiver, "*")}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, id := range spec.Names {
					names = append(names, id.Name)
				}
			}
		}
	}
	return names
}

// mentionsOf leaves out local variables, fields and methods. If it errs, it takes a name too many.
func mentionsOf(d ast.Decl, f *ast.File, pkg string) (list []name) {
	selected := map[*ast.Ident]bool{}
	for node := range ast.Preorder(d) {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			selected[node.Sel] = true
			for _, i := range f.Imports {
				imported := strings.Trim(i.Path.Value, `"`)
				if x, ok := node.X.(*ast.Ident); ok && (x.Name == path.Base(imported) || x.Name == i.Name.String()) {
					list = append(list, name{imported, node.Sel.Name})
				}
			}
		case *ast.Ident:
			local := node.Obj != nil && d.Pos() <= node.Obj.Pos() && node.Obj.Pos() < d.End()
			if !selected[node] && !local && node.Name != "_" {
				list = append(list, name{pkg, node.Name})
			}
		}
	}
	return list
}
