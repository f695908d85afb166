package family

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"shoal/internal/jsonobj"
	"shoal/model/llama"
)

// These are the siblings whose config.json has keys of its own.

// Resolve returns m with the zeros among those keys replaced by what they mean. HeadDim and Positions must be set.
func Resolve(m Shape) Shape {
	if m.Type == "gemma3" { // transformers needs a window there
		m.Window, m.QueryScalar = cmp.Or(m.Window, m.Positions), cmp.Or(m.QueryScalar, m.HeadDim)
		m.RopeLocalTheta = cmp.Or(m.RopeLocalTheta, m.RopeTheta)
	}
	if m.Type == "granite" {
		m.EmbeddingScale, m.ResidualScale = cmp.Or(m.EmbeddingScale, 1), cmp.Or(m.ResidualScale, 1)
		m.AttentionScale = cmp.Or(m.AttentionScale, 1/math.Sqrt(float64(max(1, m.HeadDim))))
		m.LogitDivisor = cmp.Or(m.LogitDivisor, 1)
	}
	for _, every := range []*int{&m.FullEvery, &m.NoRopeEvery} {
		if *every > m.Depth {
			*every = 0
		}
	}
	if m.RopeShare == 1 {
		m.RopeShare = 0
	}
	return m
}

func mistral() record {
	return sibling{name: "mistral", title: "Mistral", class: "MistralForCausalLM", keys: []string{"window"},
		defaults: Shape{Vocab: 32000, Hidden: 14336, Positions: 131072, KVHeads: 8, Window: 4096}}.record()
}

func gemma3() record {
	r := sibling{name: "gemma3", title: "Gemma 3", class: "Gemma3ForCausalLM", tied: true, qkNorm: true,
		defaults: Shape{Vocab: 262208, Dim: 2304, Depth: 26, Heads: 8, KVHeads: 4, HeadDim: 256, Hidden: 9216,
			Positions: 131072, Window: 4096},
		keys:     []string{"window", "full_every", "rope_local_theta", "query_scalar"},
		readMore: readGemma, writeMore: writeGemma,
		buildMore: func(m Shape, c *llama.Config) {
			c.Gemma, c.FullEvery, c.LocalTheta = true, m.FullEvery, m.RopeLocalTheta
			c.EmbeddingScale = math.Sqrt(float64(m.Dim))
			if m.QueryScalar != m.HeadDim {
				c.AttentionScale = 1 / math.Sqrt(float64(m.QueryScalar))
			}
		}}.record()
	r.modelType = "gemma3_text"
	return r
}

func readGemma(c *jsonobj.Object, m *Shape) {
	jsonobj.Require(c, "hidden_activation", "gelu_pytorch_tanh")
	jsonobj.Require(c, "use_bidirectional_attention", false)
	for _, key := range []string{"attn_logit_softcapping", "final_logit_softcapping"} {
		if c.Has(key) {
			c.Fail("%s is not supported: choose another model", key)
		}
	}
	if m.Window == 0 {
		c.Fail("sliding_window must be a positive number")
	}
	m.QueryScalar = jsonobj.Positive(c, "query_pre_attn_scalar", 256)
	if m.FullEvery = jsonobj.Positive(c, "sliding_window_pattern", 6); c.Has("layer_types") {
		m.FullEvery = 1 + slices.Index(jsonobj.Get(c, "layer_types", []string{}), "full_attention")
	}
	requireLayers(c, *m)

	byType := inner(c, "rope_parameters")
	global, local := inner(byType, "full_attention"), inner(byType, "sliding_attention")
	maps.Copy(global.Keys, inner(c, "rope_scaling").Keys)
	readRoPE(c, global, m, 1e6)
	jsonobj.Require(local, "rope_type", "default")
	m.RopeLocalTheta = jsonobj.Positive(local, "rope_theta", jsonobj.Positive(c, "rope_local_base_freq", 1e4))
	c.Err = cmp.Or(c.Err, byType.Err, local.Err)
}

func writeGemma(m Shape, keys map[string]any) {
	delete(keys, "hidden_act")
	keys["hidden_activation"], keys["sliding_window"], keys["layer_types"] = "gelu_pytorch_tanh", m.Window, layerTypes(m)
	if keys["sliding_window_pattern"] = m.FullEvery; m.FullEvery == 0 {
		keys["sliding_window_pattern"] = m.Depth + 1
	}
	keys["query_pre_attn_scalar"] = m.QueryScalar
	keys["rope_local_base_freq"] = Float(m.RopeLocalTheta)
}

// phi3 is also Phi-3.5-mini, Phi-4 and Phi-4-mini.
func phi3() record {
	r := sibling{name: "phi3", title: "Phi-3", class: "Phi3ForCausalLM", keys: []string{"window", "rope_share"},
		defaults: Shape{Vocab: 32064, Dim: 3072, Hidden: 8192, Positions: 4096, NormEps: 1e-5},
		writeMore: func(m Shape, keys map[string]any) {
			keys["partial_rotary_factor"] = Float(cmp.Or(m.RopeShare, 1))
			if m.RopeScaling == "longrope" {
				keys[originalPositions] = m.RopePositions
			}
		},
		buildMore: func(m Shape, c *llama.Config) {
			c.Fused, c.RopeDim = true, int(m.RopeShare*float64(m.HeadDim))
		}}.record()
	r.scalings, r.ownCode = []string{"longrope"}, true
	r.lora.Targets = []string{"down_proj", "gate_up_proj", "o_proj", "qkv_proj"}
	return r
}

func smolLM3() record {
	layers := func(m Shape) (roped []int) {
		roped = slices.Repeat([]int{1}, min(m.Depth, maxDepth))
		for n := m.NoRopeEvery; n > 0 && n <= len(roped); n += m.NoRopeEvery {
			roped[n-1] = 0
		}
		return roped
	}
	return sibling{name: "smollm3", title: "SmolLM3", class: "SmolLM3ForCausalLM", tied: true, idleWindow: true,
		defaults: Shape{Vocab: 128256, Dim: 2048, Depth: 36, Heads: 16, KVHeads: 4, Hidden: 11008, Positions: 32768,
			RopeTheta: 2e6},
		keys: []string{"no_rope_every"},
		readMore: func(c *jsonobj.Object, m *Shape) {
			if m.NoRopeEvery = jsonobj.Positive(c, "no_rope_layer_interval", 4); !c.Has("no_rope_layers") {
				return
			}
			roped := jsonobj.Get(c, "no_rope_layers", []int{})
			if m.NoRopeEvery = 1 + slices.Index(roped, 0); !slices.Equal(roped, layers(*m)) {
				c.Fail("no_rope_layers must have a 0 for every n-th block, and a 1 for each other: choose another model")
			}
		},
		writeMore: func(m Shape, keys map[string]any) { keys["no_rope_layers"] = layers(m) },
		buildMore: func(m Shape, c *llama.Config) { c.NoRopeEvery = m.NoRopeEvery }}.record()
}

func granite() record {
	return sibling{name: "granite", title: "Granite", class: "GraniteForCausalLM",
		defaults: Shape{Vocab: 32000, Hidden: 11008, Positions: 2048},
		keys:     []string{"embedding_scale", "attention_scale", "residual_scale", "logit_divisor"},
		readMore: func(c *jsonobj.Object, m *Shape) {
			m.EmbeddingScale = jsonobj.Positive(c, "embedding_multiplier", 1.0)
			m.AttentionScale = jsonobj.Positive(c, "attention_multiplier", 1.0)
			m.ResidualScale = jsonobj.Positive(c, "residual_multiplier", 1.0)
			m.LogitDivisor = jsonobj.Positive(c, "logits_scaling", 1.0)
		},
		writeMore: func(m Shape, keys map[string]any) {
			keys["embedding_multiplier"], keys["attention_multiplier"] = Float(m.EmbeddingScale), Float(m.AttentionScale)
			keys["residual_multiplier"], keys["logits_scaling"] = Float(m.ResidualScale), Float(m.LogitDivisor)
		},
		buildMore: func(m Shape, c *llama.Config) {
			c.EmbeddingScale, c.AttentionScale, c.ResidualScale = m.EmbeddingScale, m.AttentionScale, m.ResidualScale
			c.LogitScale = 1 / m.LogitDivisor
		}}.record()
}
