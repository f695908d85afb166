package llama_test

import (
	"math"
	"strings"
	"testing"

	"shoal/internal/testing/golden"
	"shoal/model"
	"shoal/model/llama"
	"shoal/model/modeltest"
)

type change func(*llama.Config)

func small(change change) (*llama.Model, error) {
	c := llama.Config{Vocab: 5, Context: 4, Dim: 8, Depth: 1, Heads: 2, Hidden: 5}
	change(&c)
	return llama.New(c)
}

func scaled(kind string, factor, low, high float64, positions int) change {
	return func(c *llama.Config) {
		c.RopeScaling = llama.RopeScaling{Type: kind, Factor: factor, LowFreqFactor: low, HighFreqFactor: high,
			OriginalPositions: positions}
	}
}

func TestGradients(t *testing.T) {
	for name, change := range map[string]change{
		"wide MLP":             func(c *llama.Config) { c.Dim, c.Hidden = 4, 0 },
		"one token":            func(c *llama.Config) { c.Context, c.Depth = 1, 2 },
		"narrow heads, biases": func(c *llama.Config) { c.KVHeads, c.HeadDim, c.QKVBias, c.Untied = 1, 2, true, true },
		"wide heads, norms":    func(c *llama.Config) { c.Dim, c.Heads, c.KVHeads, c.HeadDim, c.QKNorm = 3, 4, 2, 4, true },
		"Gemma": func(c *llama.Config) {
			c.Dim, c.Depth, c.QKNorm, c.Variant = 4, 2, true, llama.Variant{Gemma: true, Window: 2, FullEvery: 2, LocalTheta: 9}
		},
		"Phi": func(c *llama.Config) { c.KVHeads, c.Variant = 1, llama.Variant{Fused: true, RopeDim: 2} },
		"Granite": func(c *llama.Config) {
			c.Variant = llama.Variant{EmbeddingScale: 3, AttentionScale: 0.7, ResidualScale: 0.4, LogitScale: 0.5}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := small(change)
			if err != nil {
				t.Fatal(err)
			}
			modeltest.Check(t, m, modeltest.Config{Classes: m.Vocab(), Vocab: m.Vocab()})
		})
	}
}

func TestConfigErrors(t *testing.T) {
	for want, change := range map[string]change{
		"llama: vocab is 0":           func(c *llama.Config) { *c = llama.Config{} },
		"heads is 0":                  func(c *llama.Config) { c.Heads = 0 },
		"heads is 3: must divide dim": func(c *llama.Config) { c.Heads = 3 },
		"kv_heads is 3: must divide":  func(c *llama.Config) { c.Heads, c.KVHeads = 4, 3 },
		"is 1: must be even":          func(c *llama.Config) { c.Heads = 8 },
		"head_dim is -2":              func(c *llama.Config) { c.HeadDim = -2 },
		"positions is 3":              func(c *llama.Config) { c.Positions = 3 },
		"norm_eps is NaN":             func(c *llama.Config) { c.NormEps = math.NaN() },
		"rope_theta is +Inf":          func(c *llama.Config) { c.RopeTheta = math.Inf(1) },
		"an embedding of":             func(c *llama.Config) { c.Dim, c.Vocab = 1<<11, 1<<20 },
		"a block with":                func(c *llama.Config) { c.Dim = 1 << 15 },
		"activations in a block":      func(c *llama.Config) { c.Context, c.Hidden = 1<<16, 1<<14 },
		`type is "dynamic"`:           scaled("dynamic", 4, 0, 0, 0),
		`type is ""`:                  scaled("", 4, 0, 0, 0),
		"'s factor is 0":              scaled("linear", 0, 0, 0, 0),
		"high_freq_factor is 1":       scaled("llama3", 8, 4, 1, 64),
		"original_positions is 0":     scaled("llama3", 8, 1, 4, 0),
	} {
		if _, err := small(change); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// Peers must notice if they differ in a setting that affects no tensor's shape.
func TestDescribeTellsSettings(t *testing.T) {
	seen := map[string]bool{}
	for _, change := range []change{
		func(*llama.Config) {},
		func(c *llama.Config) { c.Heads = 4 },
		func(c *llama.Config) { c.NormEps = 1e-5 },
		func(c *llama.Config) { c.RopeTheta = 500 },
		scaled("linear", 2, 0, 0, 0), scaled("linear", 8, 0, 0, 0),
		scaled("llama3", 8, 1, 4, 64), scaled("llama3", 2, 1, 4, 64), scaled("llama3", 8, 2, 4, 64),
		scaled("llama3", 8, 1, 2, 64), scaled("llama3", 8, 1, 4, 32),
	} {
		m, err := small(change)
		if err != nil {
			t.Fatal(err)
		}
		if seen[model.Describe(m)] {
			t.Errorf("%#v has the description of another model", m.Config())
		}
		seen[model.Describe(m)] = true
	}
}

func TestSmolLM2(t *testing.T) {
	m, err := llama.New(llama.Config{Vocab: 49152, Context: 256, Dim: 576, Depth: 30, Heads: 9, KVHeads: 3, Hidden: 1536})
	if err != nil {
		t.Fatal(err)
	}
	total, params := 0, golden.Params(m)
	for _, p := range params {
		total += p.Len()
		if p.Decay != (len(p.Shape) == 2) {
			t.Errorf("%s %v: decay is %v", p.Name, p.Shape, p.Decay)
		}
	}
	if total != 134515008 || len(params) != 272 {
		t.Errorf("%d parameters in %d tensors, want 134515008 in 272", total, len(params))
	}
}
