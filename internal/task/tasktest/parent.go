package tasktest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"shoal/internal/pretrained"
	"shoal/internal/safetensors"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/runfile"
)

// TinyLlama fits the tokenizer that Parent writes.
var TinyLlama = runfile.Model{Type: "llama", Vocab: 320, Context: 512, Dim: 16, Depth: 2, Heads: 2, KVHeads: 1,
	Hidden: 32, NormEps: 1e-5, RopeTheta: 10000}

// Parent writes a Hugging Face folder named tiny, with random weights and a tokenizer of 320 ids, and returns its path.
// build is task.BuildModel, which this package can't import.
func Parent(t testing.TB, shape runfile.Model, build func(runfile.Model) (model.Model, error)) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "tiny")
	must(t, os.CopyFS(dir, os.DirFS(Path(t, "testdata/hf/tokenizer"))))
	config, err := json.Marshal(pretrained.Describe(shape))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, pretrained.ConfigFile), config, 0o600))
	m, err := build(shape)
	must(t, err)
	var tensors []safetensors.Tensor
	for _, u := range m.Units() {
		for _, p := range u.Params {
			tensors = append(tensors, safetensors.Tensor{Name: p.Name, DType: safetensors.F32, Shape: p.Shape})
		}
	}
	path := filepath.Join(dir, pretrained.WeightsFile)
	w, err := safetensors.Create(path, tensors, nil)
	must(t, err)
	for i, tensor := range tensors {
		values := make([]float32, tensor.Elements())
		ref.FillUniform(values, uint64(i), 0, 0.5)
		must(t, w.WriteAt(tensor.Name, 0, kernel.Bytes(values)))
	}
	must(t, w.Finish())
	must(t, w.Place(path))
	return dir
}
