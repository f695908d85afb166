// Package speed has the limits that only an idle machine can keep: how long something takes, and who gets how much of
// the work. `make measure WHAT=limits` checks them. Everywhere else a test of a hash or of a protocol passes on a busy
// machine too.
//
// That target finds its tests in packages integration and e2e by their calls of Mark and Only, so these must be in
// the test's own body.
package speed

import (
	"os"
	"strings"
	"sync"
	"testing"
)

var marked sync.Map // names of top-level tests

func topLevel(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

// Measuring reports whether limits are checked. Tests must then have the machine to themselves.
func Measuring() bool { return os.Getenv("SHOAL_MEASURE") != "" }

// Mark says that a test has limits besides its other checks.
func Mark(t testing.TB) { marked.Store(topLevel(t), true) }

// Only skips a test that is all about speed, unless limits are checked.
func Only(t testing.TB) {
	t.Helper()
	if !Measuring() {
		t.Skip("measures speed: run it with `make measure WHAT=limits`")
	}
	Mark(t)
}

// Limit fails the test if a limit is not kept while limits are checked. Otherwise it only logs the miss.
func Limit(t testing.TB, kept bool, format string, args ...any) {
	t.Helper()
	switch _, ok := marked.Load(topLevel(t)); {
	case !ok:
		t.Error("nothing would ever check this limit: begin the test with speed.Mark(t)")
	case kept:
	case Measuring():
		t.Errorf(format, args...)
	default:
		t.Logf("missed, which counts only on an idle machine: "+format, args...)
	}
}
