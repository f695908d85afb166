package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/scripts/internal/job"
	"shoal/scripts/internal/page"
)

// Each measurement's default page, or else a machine's page, has a section for its tables.
func TestPage(t *testing.T) {
	for _, m := range measurements {
		file := m.defaultPage()
		if file == "-" {
			file = "docs/bench/epyc-avx2.md"
		}
		if err := page.Check("../../"+file, m.command()); err != nil {
			t.Error(err)
		}
	}
}

func TestBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"":                         "name one of",
		"nothing":                  "name one of",
		"growth extra":             "unexpected argument",
		"compute -rounds 0":        "-rounds 0",
		"browser -slice 0":         "-slice 0s",
		"strategies -page main.go": "no section",
		"wire -page - -elements 1": "-elements 1",
		"mesh -page - -cores 0":    "-cores 0",
		"models -page - -steps 0":  "-steps 0",
		"models -page - -only xyz": "no case",
		"faults -page - -only xyz": "no case",
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("measure %s: got %v, want an error with %q", args, err, want)
		}
	}
}

// A complete result is saved even if it misses a target. A partial result is only printed.
func TestSave(t *testing.T) {
	for _, partial := range []bool{false, true} {
		t.Chdir(t.TempDir())
		const file = "page.md"
		if err := os.WriteFile(file, []byte("<!-- tables of make measure WHAT=x -->\n<!-- end -->\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		r := &job.Result{Tables: []byte("| 42 |\n"), Plot: []byte("<svg/>"), Partial: partial, Missed: errors.New("slow")}
		m := measurement{name: "x", setup: func(*job.Flags) job.Run {
			return func(context.Context) (*job.Result, error) { return r, nil }
		}}
		var out strings.Builder
		if err := m.run(t.Context(), []string{"-page", file}, &out); !errors.Is(err, r.Missed) || out.Len() == 0 {
			t.Errorf("partial %v: error %v, output %q", partial, err, out.String())
		}
		text, _ := os.ReadFile(file)
		plots, _ := filepath.Glob("x.svg")
		if strings.Contains(string(text), "| 42 |") == partial || (len(plots) == 1) == partial {
			t.Errorf("partial %v: page %q, plots %v", partial, text, plots)
		}
	}
}
