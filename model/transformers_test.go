package model_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/internal/generate"
	"shoal/internal/pretrained"
	"shoal/internal/safetensors"
	"shoal/internal/task"
	"shoal/internal/testing/golden"
	"shoal/internal/testing/reftest"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/model"
	"shoal/model/modeltest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// loadFolder builds the model of a Hugging Face folder, for samples of 256 tokens, and uploads its parameters.
func loadFolder(t *testing.T, dev kernel.Device, dir string) (model.Model, *modeltest.Runner) {
	shape, err := pretrained.Architecture(os.DirFS(dir))
	must(t, err)
	shape.Context = 256
	m, err := task.BuildModel(shape)
	must(t, err)
	weights, err := pretrained.Open(os.DirFS(dir), m, pretrained.Options{})
	must(t, err)
	defer weights.Close()
	r := modeltest.NewRunner(dev, m)
	for _, p := range golden.Params(m) {
		values := make([]float32, p.Len())
		must(t, weights.Read(p.Name, 0, values))
		dev.Upload(r.Param(p.Name), kernel.Bytes(values))
	}
	return m, r
}

func openTensors(t *testing.T, path string) *safetensors.File {
	f, err := safetensors.Open(path)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// tensor returns a tensor's values, or nil if f doesn't have it.
func tensor[T float32 | int32](t *testing.T, f *safetensors.File, name string) []T {
	info, ok := f.Tensor(name)
	if !ok {
		return nil
	}
	values := make([]T, info.Elements())
	must(t, f.ReadAt(name, 0, kernel.Bytes(values)))
	return values
}

// readBatch returns the batch that scripts/reference/model_outputs.py drew. f need not have labels.
func readBatch(t *testing.T, f *safetensors.File, m model.Model) *model.Batch {
	spec, labels := m.Sample(), tensor[int32](t, f, "labels")
	if pixels := tensor[float32](t, f, "pixels"); pixels != nil {
		n := len(pixels) / spec.Floats
		b := &model.Batch{N: n, Floats: pixels, Labels: make([]int32, n)}
		copy(b.Labels, labels)
		model.EncodeBatch(m, b)
		return b
	}
	lengths := tensor[int32](t, f, "lengths")
	pad := func(ids []int32) []int32 {
		padded := slices.Repeat([]int32{-1}, len(lengths)*spec.Tokens)
		for i, n := range lengths {
			ids = ids[copy(padded[i*spec.Tokens:][:n], ids):]
		}
		return padded
	}
	return &model.Batch{N: len(lengths), Lengths: lengths, Tokens: pad(tensor[int32](t, f, "tokens")), Labels: pad(labels)}
}

func newCPU(t *testing.T) kernel.Device {
	dev, err := cpu.New(cpu.Config{Threads: 1})
	must(t, err)
	t.Cleanup(func() { dev.Close() })
	return dev
}

// compareGradients checks the folders that scripts/reference/make_tiny_models.py wrote to root.
func compareGradients(t *testing.T, root string) {
	const tolerance = 1e-5
	for _, name := range append([]string{"vit"}, reftest.TinyModels...) {
		t.Run(name, func(t *testing.T) {
			dev, f := newCPU(t), openTensors(t, filepath.Join(root, "gradients", name+".safetensors"))
			m, r := loadFolder(t, dev, filepath.Join(root, name))
			losses, err := r.Run(model.UploadBatch(dev, readBatch(t, f, m)), false)
			must(t, err)
			worst := golden.Near(t, "losses", golden.Floats(t, dev, losses), tensor[float32](t, f, "losses"), tolerance)
			for _, p := range golden.Params(m) {
				got, want := golden.Floats(t, dev, r.Grad(p.Name)), tensor[float32](t, f, p.Name)
				// Softmax cancels a bias of ViT's keys, so its gradient is only rounding. Judge it on the queries' scale.
				if block, ok := strings.CutSuffix(p.Name, ".key.bias"); ok {
					scale := tensor[float32](t, f, block+".query.bias")
					got, want = append(got, scale...), append(want, scale...)
				}
				worst = max(worst, golden.Near(t, "gradient of "+p.Name, got, want, tolerance))
			}
			t.Logf("largest relative error of a tensor: %.2g", worst)
		})
	}
}

func TestGradientsMatchTransformers(t *testing.T) { compareGradients(t, "../testdata/hf") }

func TestReferenceGradients(t *testing.T) {
	root := t.TempDir()
	reftest.Python(t, "make_tiny_models.py", root)
	compareGradients(t, root)
}

func TestReferenceLogits(t *testing.T) {
	for _, name := range []string{"gpt2", "distilgpt2", "SmolLM2-135M", "SmolLM2-135M-Instruct", "vit-base-patch16-224"} {
		t.Run(name, func(t *testing.T) {
			dir, path := reftest.Model(t, name), filepath.Join(t.TempDir(), "logits.safetensors")
			reftest.Python(t, "model_outputs.py", dir, path)
			compareLogits(t, dir, path, 1e-4)
		})
	}
}

func TestReferenceTinyLogits(t *testing.T) {
	var args []string
	for _, name := range reftest.TinyModels {
		dir, err := filepath.Abs(filepath.Join("../testdata/hf", name))
		must(t, err)
		args = append(args, dir, filepath.Join(t.TempDir(), "logits.safetensors"))
	}
	reftest.Python(t, "model_outputs.py", args...)
	for i, name := range reftest.TinyModels {
		t.Run(name, func(t *testing.T) { compareLogits(t, args[2*i], args[2*i+1], 1e-5) })
	}
}

// compareLogits checks a folder against what model_outputs.py has written to path.
func compareLogits(t *testing.T, dir, path string, tolerance float64) {
	dev, f := newCPU(t), openTensors(t, path)
	m, r := loadFolder(t, dev, dir)
	got := golden.Floats(t, dev, golden.Logits(dev, m, r, readBatch(t, f, m)))
	t.Logf("relative error: %.2g", golden.Near(t, "logits", got, tensor[float32](t, f, "logits"), tolerance))
	if lm, ok := m.(model.LanguageModel); ok {
		compareCached(t, dev, lm, r, tensor[int32](t, f, "tokens"), got)
	}
}

// compareCached checks that a KV cache gives the same logits, bit for bit, for a prompt and the tokens after it.
func compareCached(t *testing.T, dev kernel.Device, m model.LanguageModel, r *modeltest.Runner, text []int32,
	logits []float32) {
	g, err := generate.New(dev, m, func(name string, first int, dst []float32) error {
		return dev.Download(kernel.Bytes(dst), r.Param(name).Slice(first, len(dst)))
	}, nil)
	must(t, err)
	defer g.Close()
	for last := 62; last < 66; last++ {
		got, err := g.Scores(t.Context(), text[:last+1])
		must(t, err)
		if !slices.Equal(got, logits[last*m.Vocab():][:m.Vocab()]) {
			t.Errorf("the cache changes the logits at position %d", last)
		}
	}
}
