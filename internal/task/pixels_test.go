package task

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"shoal/internal/task/tasktest"
	"shoal/model"
	"shoal/runfile"
)

func TestPixelsFollowTheParent(t *testing.T) {
	run := tasktest.OnFiles("mnist")
	run.Model = runfile.Model{Type: "hf-vit", Image: 4, Patch: 2, Channels: 1, Dim: 8, Depth: 1, Heads: 1, Classes: 10,
		NormEps: 1e-12}
	run.Model.From = tasktest.Parent(t, run.Model, BuildModel)
	config := filepath.Join(run.Model.From, "preprocessor_config.json")
	if err := os.WriteFile(config, []byte(`{"image_mean": [0.25], "image_std": [2]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	task, err := New(t.Context(), *run, Inputs{Files: tasktest.WriteFiles(t, "mnist")})
	if err != nil {
		t.Fatal(err)
	}
	defer task.Close()
	for _, read := range []func([]int, *model.Batch) error{task.Data.Read, task.Eval.Read} {
		var b model.Batch
		if err := read([]int{0}, &b); err != nil {
			t.Fatal(err)
		}
		for i, p := range tasktest.Text(t)[:16] {
			if want := (float64(p)/255 - 0.25) / 2; math.Abs(float64(b.Floats[i])-want) > 1e-5 {
				t.Errorf("pixel %d is %v, want %v", p, b.Floats[i], want)
			}
		}
	}
}
