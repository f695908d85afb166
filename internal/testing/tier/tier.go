// Package tier sorts tests by their cost. Each tier includes those before it:
//
//	go test -short             tests that take a fraction of a second
//	go test                    also the slower tests of single packages
//	SHOAL_TESTS=full go test   also one test of each feature with whole runs and real processes
//	SHOAL_TESTS=long go test   also the variants of all those, and the tests that take minutes
//
// No tier checks speed: see internal/testing/speed.
package tier

import (
	"fmt"
	"os"
	"testing"
)

// Variable names the switch. Unlike a build tag, it hides no file from the compiler.
const Variable = "SHOAL_TESTS"

func chosen() string {
	switch name := os.Getenv(Variable); {
	case name != "" && name != "full" && name != "long": // or a typing error would skip tests in silence
		panic(fmt.Sprintf("%s is %q: use full or long, or leave it out", Variable, name))
	case testing.Short():
		return ""
	default:
		return name
	}
}

// Full reports whether the tier is full or long.
func Full() bool { return chosen() != "" }

// Long reports whether the tier is long.
func Long() bool { return chosen() == "long" }

// NeedFull skips the test unless Full.
func NeedFull(t testing.TB) {
	t.Helper()
	if !Full() {
		t.Skip("needs SHOAL_TESTS=full: run it with `make test-all`")
	}
}

// NeedLong skips the test unless Long.
func NeedLong(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip("needs SHOAL_TESTS=long: run it with `make long`")
	}
}
