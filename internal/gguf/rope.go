package gguf

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"

	"shoal/internal/jsonobj"
)

// rope describes the rotary position embeddings.
func (n *network) rope() {
	theta := n.number("rope_theta")
	turned := int(float64(n.headDim) * jsonobj.Positive(n.config, "partial_rotary_factor", 1.0))
	n.set("rope.freq_base", theta)
	n.set("rope.dimension_count", turned)

	scaling := &jsonobj.Object{Name: n.config.Name + ": rope_scaling",
		Keys: jsonobj.Get(n.config, "rope_scaling", map[string]json.RawMessage{})}
	const key = "original_max_position_embeddings"
	original := jsonobj.Positive(n.config, key, jsonobj.Positive(scaling, key, n.positions))
	switch kind := jsonobj.Get(scaling, "rope_type", jsonobj.Get(scaling, "type", "default")); {
	case kind == "default":
	case kind == "linear":
		n.set("rope.scaling.type", kind)
		n.set("rope.scaling.factor", jsonobj.Positive(scaling, "factor", 0.0))
	case kind == "yarn":
		n.yarn(scaling, original)
	case !slices.Contains(n.scalings, kind):
		n.refuse("rope_type %.40q for %s", kind, n.name)
	case kind == "llama3":
		n.addConstant("rope_freqs.weight", llama3Divisors(scaling, theta, turned, original))
	case kind == "longrope":
		n.longRoPE(scaling, original)
	}
	n.config.Err = cmp.Or(n.config.Err, scaling.Err)
}

// llama3Divisors returns the number by which each frequency is divided: 1 for waves that fit often into the original
// context, the whole factor for those that fit rarely, and a blend in between.
func llama3Divisors(scaling *jsonobj.Object, theta float64, turned, original int) []float32 {
	factor := jsonobj.Positive(scaling, "factor", 0.0)
	low, high := jsonobj.Positive(scaling, "low_freq_factor", 0.0), jsonobj.Positive(scaling, "high_freq_factor", 0.0)
	divisors := make([]float32, turned/2)
	for i := range divisors {
		waves := float64(original) / (2 * math.Pi * math.Pow(theta, float64(2*i)/float64(turned)))
		kept := min(1, max(0, (waves-low)/(high-low)))
		divisors[i] = float32(1 / (kept + (1-kept)/factor))
	}
	return divisors
}

func (n *network) yarn(scaling *jsonobj.Object, original int) {
	if jsonobj.Get(scaling, "beta_fast", 32.0) != 32 || jsonobj.Get(scaling, "beta_slow", 1.0) != 1 {
		n.refuse("YaRN whose beta_fast and beta_slow aren't 32 and 1")
	}
	factor := jsonobj.Positive(scaling, "factor", 0.0)
	n.set("rope.scaling.type", "yarn")
	n.set("rope.scaling.factor", factor)
	n.set("rope.scaling.original_context_length", original)
	usual := 1 + 0.1*math.Log(max(1, factor)) // llama.cpp applies this much by itself
	n.set("rope.scaling.attn_factor", jsonobj.Positive(scaling, "attention_factor", usual)/usual)
}

// longRoPE has two sets of divisors. llama.cpp chooses by the context that it was started with, not by the length of
// the text, so only a short context gives short texts the right set.
func (n *network) longRoPE(scaling *jsonobj.Object, original int) {
	factor := jsonobj.Positive(scaling, "factor", float64(n.positions)/float64(original))
	usual := math.Sqrt(1 + math.Log(max(1, factor))/math.Log(float64(original)))
	n.set("rope.scaling.original_context_length", original)
	n.set("rope.scaling.attn_factor", jsonobj.Positive(scaling, "attention_factor", usual))
	n.addConstant("rope_factors_long.weight", jsonobj.Get(scaling, "long_factor", []float32{}))
	n.addConstant("rope_factors_short.weight", jsonobj.Get(scaling, "short_factor", []float32{}))
	n.file.Context = original
}
