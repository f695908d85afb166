package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/scripts/internal/job"
)

func TestTargetsAreOnlyPrinted(t *testing.T) {
	const begin, end = "<!-- tables of make measure WHAT=x -->\n", "<!-- end -->\n"
	for _, c := range []struct{ printed, saved string }{
		{"\n## Ops\n\nTarget: 2 times.\n\nText.\n\n", "\n## Ops\n\nText.\n\n"},
		{
			"\n| | target, at least | ms | target |\n| --- | ---: | ---: | --- |\n| a | 2 | 7 | **missed** |\n",
			"\n| | ms |\n| --- | ---: |\n| a | 7 |\n",
		},
		{
			"ratio | NN | target, at least\na | 0.5 | 0.4\n\n| MB | at least |\n| 3 | 2 |\n",
			"ratio | NN\na | 0.5\n\n| MB | at least |\n| 3 | 2 |\n",
		},
	} {
		file := filepath.Join(t.TempDir(), "page.md")
		if err := os.WriteFile(file, []byte(begin+end), 0o600); err != nil {
			t.Fatal(err)
		}
		m := measurement{name: "x", setup: func(*job.Flags) job.Run {
			return func(context.Context) (*job.Result, error) { return &job.Result{Tables: []byte(c.printed)}, nil }
		}}
		var out strings.Builder
		if err := m.run(t.Context(), []string{"-page", file}, &out); err != nil || out.String() != c.printed {
			t.Errorf("printed %q with error %v, want %q", out.String(), err, c.printed)
		}
		if got, _ := os.ReadFile(file); string(got) != begin+c.saved+end {
			t.Errorf("saved %q, want %q", got, begin+c.saved+end)
		}
	}
}
