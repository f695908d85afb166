// Package job is the contract between the measure command and its measurements.
package job

import (
	"context"
	"flag"
	"fmt"
	"time"
)

// Setup declares a measurement's flags. It returns the function to call once they have been parsed.
type Setup func(*Flags) Run

// Run measures. It returns a nil Result if another process is responsible for the page.
type Run func(context.Context) (*Result, error)

// Result is the output of a measurement.
type Result struct {
	Tables  []byte // Markdown
	Plot    []byte // SVG; may be nil
	Partial bool   // only a selection was measured, so the page must not be replaced
	Missed  error  // the targets that were missed, if any
}

// Flags is a flag set with methods for the flags that several measurements share.
type Flags struct {
	*flag.FlagSet
	rounds *int
	slice  *time.Duration
}

// Program declares -program.
func (f *Flags) Program() *string {
	return f.String("program", "build/shoal", "the shoal `executable` that runs the peers")
}

// Python declares -python.
func (f *Flags) Python() *string {
	return f.String("python", "build/venv-bench/bin/python",
		"a Python `interpreter` with the packages in scripts/measure/requirements.txt")
}

// Only declares -only, with an example for the help text.
func (f *Flags) Only(example string) *string {
	return f.String("only", "", fmt.Sprintf("measure only cases whose name contains this `text`, such as %q", example))
}

// Rounds declares -rounds with the default n.
func (f *Flags) Rounds(n int) *int {
	f.rounds = f.Int("rounds", n, "number of turns for each side")
	return f.rounds
}

// Slice declares -slice with the default d.
func (f *Flags) Slice(d time.Duration) *time.Duration {
	f.slice = f.Duration("slice", d, "length of a turn")
	return f.slice
}

// Parse parses args and validates the shared flags.
func (f *Flags) Parse(args []string) error {
	switch err := f.FlagSet.Parse(args); {
	case err != nil:
		return err
	case f.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: only flags may follow the name", f.Arg(0))
	case f.rounds != nil && *f.rounds < 1:
		return fmt.Errorf("-rounds %d: want at least 1", *f.rounds)
	case f.slice != nil && *f.slice < time.Millisecond:
		return fmt.Errorf("-slice %v: want at least 1ms", *f.slice)
	}
	return nil
}
