//go:build unix

package main

import (
	"flag"
	"testing"
	"time"

	"shoal/internal/testing/speed"
)

// The tests come in three tiers:
//
//	go test -short   only tests that take a fraction of a second
//	go test          also one test of each feature with real processes
//	go test -long    also the variants of those tests, and the tests that take minutes
//
// No tier checks speed: see internal/testing/speed.

var long = flag.Bool("long", false, "also run the variants of each test, and the tests that take minutes")

// needLong skips the test unless -long is set.
func needLong(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("needs -long: run it with `make long`")
	}
}

// skipShort skips the test if -short is set.
func skipShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// parallel is like skipShort, and also runs the test in parallel with others. Use it for tests that spend their time
// waiting. They must not check tight deadlines, change the environment, or run `up` or `join` inside this process.
func parallel(t *testing.T) {
	t.Helper()
	skipShort(t)
	t.Parallel()
}

// variants returns only the first case by default, and all cases with -long.
func variants[T any](cases ...T) []T {
	if *long {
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
