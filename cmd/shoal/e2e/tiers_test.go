//go:build unix

package e2e

import (
	"testing"
	"time"

	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
)

// parallel needs the full tier, and also runs the test in parallel with others. Use it for tests that spend their time
// waiting. They must not check tight deadlines, change the environment, or run `up` or `join` inside this process.
func parallel(t *testing.T) {
	t.Helper()
	tier.NeedFull(t)
	t.Parallel()
}

// variants returns only the first case by default, and all cases in the long tier.
func variants[T any](cases ...T) []T {
	if tier.Long() {
		return cases
	}
	return cases[:1]
}

// timed is like parallel, for a test that has limits on speed. It runs alone when those are checked.
func timed(t *testing.T) {
	t.Helper()
	speed.Mark(t)
	if !speed.Measuring() {
		parallel(t)
	}
}

// inTime logs how long something has taken. On an idle machine, it must not be longer than limit.
func inTime(t *testing.T, what string, since time.Time, limit time.Duration) {
	t.Helper()
	took := time.Since(since)
	t.Logf("%s after %.1f s", what, took.Seconds())
	speed.Limit(t, took <= limit, "%s after %v, want at most %v", what, took, limit)
}
