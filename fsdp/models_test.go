package fsdp

import (
	"math"
	"slices"
	"testing"

	"shoal/internal/testing/golden"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
	"shoal/model/vit"
)

// unpadded is ladders with Lengths.
type unpadded struct{ ladders }

func (d unpadded) Read(indices []int, b *model.Batch) error {
	err := d.ladders.Read(indices, b)
	b.Lengths = nil
	for labels := range slices.Chunk(b.Labels, d.context) {
		b.Lengths = append(b.Lengths, int32((&model.Batch{Labels: labels}).Count()))
	}
	return err
}

func tinyLlama(c llama.Config) func() (model.Model, error) {
	c.Vocab, c.Context, c.Dim, c.Depth, c.Heads, c.KVHeads, c.Hidden = 11, 9, 16, 2, 4, 2, 20
	return func() (model.Model, error) { return llama.New(c) }
}

var architectures = []struct {
	name, hash string
	build      func() (model.Model, error)
}{
	{"qwen3", "8fb9c23f7de56da8154a97d68d5aa5212768339253090e1a2e8bc1d08b178edb",
		tinyLlama(llama.Config{QKNorm: true, HeadDim: 6})},
	{"qwen2", "cb3b6efc4db0e5a895fa2484f64ac491c252ac3e4ea4df7e9aa91b2b92a590c5",
		tinyLlama(llama.Config{QKVBias: true, Untied: true})},
	{"llama", "faa9f2644dd84d091e7ae874ea0073bb264a238d51c591d1cc3cf31201e3a1a6",
		tinyLlama(llama.Config{HeadDim: 8, RopeScaling: llama.RopeScaling{
			Type: "llama3", Factor: 8, LowFreqFactor: 1, HighFreqFactor: 4, OriginalPositions: 128}})},
	{"gpt", "99126c543bbd3068d975c2ee8ca2c0d8433a15cd6db1b257c0e47595fa220189", func() (model.Model, error) {
		return gpt.New(gpt.Config{Vocab: 11, Context: 9, Positions: 12, Dim: 16, Depth: 2, Heads: 2})
	}},
	{"hf-vit", "2a3d85c99c93089b2964a3eb88dd462b9f3566e431871025eb2e9c71c60e9db2", func() (model.Model, error) {
		return vit.NewHF(vit.HFConfig{Hidden: 20,
			Config: vit.Config{Image: 14, Patch: 7, Channels: 1, Dim: 16, Depth: 2, Heads: 2, Classes: 5}})
	}},
}

// eachArchitecture runs f on each of the architectures that pretrained models have.
func eachArchitecture(t *testing.T, f func(t *testing.T, s setup, hash string)) {
	for _, a := range architectures {
		t.Run(a.name, func(t *testing.T) {
			m, err := a.build()
			if err != nil {
				t.Fatal(err)
			}
			s := base(t)
			if s.model = m; m.Sample().Tokens > 0 {
				s.train, s.eval = unpadded{ladders{100, 9, 11}}, unpadded{ladders{30, 9, 11}}
			}
			f(t, s, a.hash)
		})
	}
}

func TestOneHashForEachArchitecture(t *testing.T) {
	eachArchitecture(t, func(t *testing.T, s setup, hash string) {
		want := s.mustRun(t)[0]
		if want.StateHash != hash {
			t.Errorf("state hash %s, want %s: a change moved the numbers", want.StateHash, hash)
		}
		if first, last := want.Losses[0], want.Losses[len(want.Losses)-1]; !(last < first) {
			t.Errorf("loss went from %v to %v: it should fall", first, last)
		}
		s.weights, s.recompute = []int64{3, 1, 2}, RecomputeAlways
		if !testing.Short() {
			s.device = func(testing.TB) kernel.Device { return ref.New() }
		}
		for _, got := range s.mustRun(t) {
			same(t, want, got)
		}
	})
}

// Freezing some tensors must not change the gradients of the others, so the squares of two halves add up to the whole.
func TestFrozenHalvesOfEachArchitecture(t *testing.T) {
	eachArchitecture(t, func(t *testing.T, s setup, _ string) {
		odd := map[string]bool{}
		for i, p := range golden.Params(s.model) {
			odd[p.Name] = i%2 == 1
		}
		s.hyper.Steps, s.hyper.Warmup = 1, 0
		norm := func(frozen func(string) bool) (n float64) {
			s.frozen, s.progress = frozen, func(o *Outcome, _ []float64, _ []StepHash) { n = float64(o.Norm) }
			s.mustRun(t)
			return n
		}
		a, b := norm(func(name string) bool { return odd[name] }), norm(func(name string) bool { return !odd[name] })
		if whole := norm(nil); !(math.Abs(math.Hypot(a, b)/whole-1) < 1e-6) {
			t.Errorf("the halves have gradients of norm %v and %v, but the whole has %v", a, b, whole)
		}
	})
}
