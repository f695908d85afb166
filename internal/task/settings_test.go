package task

import (
	"testing"

	"shoal/runfile"
)

// Gathered units are kept for a small model and dropped for a large one, unless the run file says otherwise.
func TestReshardAuto(t *testing.T) {
	for _, c := range []struct {
		reshard, strategy string
		dim               int
		keep              bool
	}{
		{"auto", "fsdp", 64, true}, {"true", "fsdp", 64, false}, {"auto", "zero2", 64, false},
		{"auto", "fsdp", 512, false}, {"false", "fsdp", 512, true},
	} {
		run := runfile.Default()
		run.Mesh.Reshard, run.Mesh.Strategy, run.Model.Dim = c.reshard, c.strategy, c.dim
		tk, err := New(t.Context(), run, Inputs{})
		if err != nil {
			t.Fatal(err)
		}
		if got := tk.EngineConfig().KeepGathered; got != c.keep {
			t.Errorf("%+v: keeps gathered units: %v", c, got)
		}
	}
}
