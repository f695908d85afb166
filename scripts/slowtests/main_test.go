package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestSlowTests(t *testing.T) {
	g := newGraph(fstest.MapFS{
		"b/b.go": {Data: []byte(`package b
			import "testing"
			type Rig[T any] struct{}
			func (*Rig[T]) Run() { testing.Short() }
			func New() *Rig[int] { return nil }
			func Plain() { Plain() }`)},
		"a/a_test.go": {Data: []byte(`package a
			import ("testing"; other "shoal/b")
			var cases = []func(){skip}
			func skip() { testing.Short() }
			func TestDirect() { testing.Short() }
			func FuzzTable() { _ = cases }
			func TestMethod() { other.New().Run() }
			func TestQuick() { skip := other.Plain; skip(); x.cases() }`)},
		"c_test.go": {Data: []byte(`package shoal
			import "testing"
			func TestMain() { few = testing.Short() }
			func TestAny() {}`)},
	})
	for pkg, want := range map[string]string{"shoal/a": "TestDirect FuzzTable TestMethod", "shoal": "TestMain TestAny"} {
		if got := strings.Join(g.slowTests(pkg), " "); got != want || g.err != nil {
			t.Errorf("%s: %q, %v; want %q", pkg, got, g.err, want)
		}
	}
	if g.slowTests("shoal/missing"); g.err == nil {
		t.Error("a package that can't be read passes for one without slow tests")
	}
}
