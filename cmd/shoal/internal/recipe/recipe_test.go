package recipe

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"shoal/runfile"
)

func textDraft() *runfile.Draft { return runfile.Read([]byte("data: {source: text}")) }

func TestSizeFollowsText(t *testing.T) {
	for _, c := range []struct {
		bytes      int64
		dim, steps int
	}{
		{50_000, 96, 300},
		{200_000, 96, 1500},
		{5_000_000, 128, 2500},
		{1 << 40, 192, 5000},
	} {
		d := textDraft()
		if err := fitText(d, c.bytes); err != nil {
			t.Fatal(err)
		}
		keepBest(d)
		r, err := d.Run()
		if err != nil || r.Model.Dim != c.dim || r.Train.Steps != c.steps || r.Train.Keep != "best" {
			t.Errorf("%d bytes: %+v, %+v, %v; want width %d and %d steps", c.bytes, r.Model, r.Train, err, c.dim, c.steps)
		}
	}
	err := fitText(textDraft(), 49_999)
	if _, ok := errors.AsType[*NeedsParentError](err); !ok {
		t.Errorf("a short text gives %v", err)
	}
}

func TestDurationCountsEvaluations(t *testing.T) {
	r := Recipe{Run: runfile.Run{Train: runfile.Train{Steps: 25, Batch: 4, EvalEvery: 10}}, held: 24}
	// 26 attempts, and evaluations at steps 0, 10, 20 and 25 that each cost two steps.
	if got := r.Duration(2); got != 68*time.Second {
		t.Errorf("got %v, want 68 s", got)
	}
}

// The passes are counted with the context and the batch that the recipe chooses.
func TestEpochsOfAText(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.txt")
	if err := os.WriteFile(path, bytes.Repeat([]byte("High tide at noon.\n"), 3000), 0o600); err != nil {
		t.Fatal(err)
	}
	d := textDraft()
	d.Set("data.path", path)
	d.Set("train.epochs", 4)
	r, err := Choose(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	if train := r.Run.Train; train.Steps != 4*51 || train.Epochs != 0 || train.EvalEvery != 20 {
		t.Errorf("%+v", train)
	}
}
