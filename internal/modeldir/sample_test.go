package modeldir

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/runfile"
)

// save writes a model whose parameters all have one value.
func save(t *testing.T, dir string, run *runfile.Run, value float32) *task.Task {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := task.BuildModel(run.Model)
	must(err)
	full := &task.Task{Run: *run, Model: m}
	hash, err := full.Layout().StateHash(func(_ string, _ int, dst []float32) error {
		copy(dst, slices.Repeat([]float32{value}, len(dst)))
		return nil
	})
	must(err)
	must(Check(dir, full))
	out, err := Create(dir, full)
	must(err)
	for _, u := range m.Units() {
		for _, p := range u.Params {
			must(out.Add(p, slices.Repeat([]float32{value}, p.Len())))
		}
	}
	must(out.Finish("00", hash))
	return full
}

// A model that diverged has a valid hash, but can't be sampled.
func TestSampleOfNaN(t *testing.T) {
	dir := t.TempDir()
	save(t, dir, tasktest.OnFiles("text"), float32(math.NaN()))
	trained, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer trained.Close()
	var text bytes.Buffer
	err = trained.Sample(t.Context(), &text, Sampling{Prompt: "a", Tokens: 3, Temperature: 1})
	if err == nil || !strings.Contains(err.Error(), "are not finite") || text.String() != "a" {
		t.Errorf("sampled %q, %v", text.String(), err)
	}
}
