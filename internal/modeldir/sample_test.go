package modeldir

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/kernel/cpu"
)

// A model that diverged has a valid hash, but can't be sampled.
func TestSampleOfNaN(t *testing.T) {
	dir, run := t.TempDir(), tasktest.OnFiles("text")
	m, err := task.BuildModel(run.Model)
	if err != nil {
		t.Fatal(err)
	}
	full := &task.Task{Run: *run, Model: m, Data: noSamples{m}}
	dev, err := cpu.New(cpu.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	values := func(_ string, _ int, dst []float32) error {
		for i := range dst {
			dst[i] = float32(math.NaN())
		}
		return nil
	}
	res, err := withParameters(t.Context(), full, dev, values)
	if err != nil {
		t.Fatal(err)
	}
	out, err := Create(dir, m)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			v := make([]float32, p.Len())
			values(p.Name, 0, v)
			if err := out.Add(p, v); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := out.Finish(full.Run, full.Identity(), "00", res.StateHash); err != nil {
		t.Fatal(err)
	}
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
