package family

import (
	"cmp"
	"encoding/json"

	"shoal/internal/jsonobj"
	"shoal/model"
	"shoal/model/llama"
)

func plainLlama() record {
	return sibling{name: "llama", title: "Llama", class: "LlamaForCausalLM",
		defaults: Shape{Vocab: 32000, Hidden: 11008, Positions: 2048}}.record()
}

func qwen2() record {
	return sibling{name: "qwen2", title: "Qwen2", class: "Qwen2ForCausalLM", qkvBias: true, idleWindow: true,
		defaults: Shape{Vocab: 151936, Hidden: 22016, Positions: 32768, KVHeads: 32}}.record()
}

func qwen3() record {
	return sibling{name: "qwen3", title: "Qwen3", class: "Qwen3ForCausalLM", qkNorm: true, idleWindow: true,
		defaults: Shape{Vocab: 151936, Hidden: 22016, Positions: 32768, KVHeads: 32, HeadDim: 128}}.record()
}

// A sibling is a family that package llama computes. If its config.json has keys of its own, replace read and write in
// its record with functions that call the methods here.
type sibling struct {
	name  string // both model.type and model_type
	title string
	class string // the class of transformers, for the key "architectures"

	// defaults holds what transformers assumes for Vocab, Hidden, Positions, KVHeads and HeadDim. Zero means that the
	// last two are derived from other keys.
	defaults Shape

	qkvBias, qkNorm bool // see llama.Config
	idleWindow      bool // its config.json names a sliding window even if it uses none
}

func (s sibling) record() record {
	return record{
		name: s.name, modelType: s.name, title: s.title, traits: Traits{Language: true, LlamaKeys: true, MLPKeys: true},
		read: s.read, write: s.write, build: s.build,
		lora:        LoRA{Targets: []string{"down_proj", "gate_proj", "k_proj", "o_proj", "q_proj", "up_proj", "v_proj"}},
		usualTokens: func(_ Shape, hasParent bool) bool { return hasParent },
	}
}

func (s sibling) read(c *jsonobj.Object) Shape {
	defaults := s.defaults
	if c.Keys["num_key_value_heads"] != nil { // even null replaces this default
		defaults.KVHeads = 0
	}
	m := Shape{
		Vocab:     jsonobj.Positive(c, "vocab_size", defaults.Vocab),
		Positions: jsonobj.Positive(c, "max_position_embeddings", defaults.Positions),
		Dim:       jsonobj.Positive(c, "hidden_size", 4096),
		Depth:     jsonobj.Positive(c, "num_hidden_layers", 32),
		Heads:     jsonobj.Positive(c, "num_attention_heads", 32),
		Hidden:    jsonobj.Positive(c, "intermediate_size", defaults.Hidden),
		NormEps:   jsonobj.Positive(c, "rms_norm_eps", 1e-6),
		Untied:    !jsonobj.Get(c, "tie_word_embeddings", false),
	}
	m.KVHeads = jsonobj.Positive(c, "num_key_value_heads", cmp.Or(defaults.KVHeads, m.Heads))
	m.HeadDim = jsonobj.Positive(c, "head_dim", cmp.Or(defaults.HeadDim, m.Dim/m.Heads))
	jsonobj.Require(c, "hidden_act", "silu", "swish")
	jsonobj.Require(c, "mlp_bias", false)
	if !s.qkvBias { // a sibling with biases has them whatever the key says
		jsonobj.Require(c, "attention_bias", false)
	}
	s.requireFullAttention(c)
	readRoPE(c, &m)
	return m
}

func (s sibling) requireFullAttention(c *jsonobj.Object) {
	jsonobj.Require(c, "is_causal", true)
	jsonobj.Require(c, "use_sliding_window", false)
	if !s.idleWindow && c.Has("sliding_window") {
		c.Fail("sliding_window is not supported: choose another model")
	}
	for _, layer := range jsonobj.Get(c, "layer_types", []string{}) {
		if layer != "full_attention" {
			c.Fail("layer_types has %.40q, but only full_attention is supported: choose another model", layer)
		}
	}
}

// readRoPE reads the RoPE keys: rope_theta and rope_scaling in transformers 4, or rope_parameters in version 5.
func readRoPE(c *jsonobj.Object, m *Shape) {
	jsonobj.Require(c, "rope_interleaved", false)
	jsonobj.Require(c, "partial_rotary_factor", 1.0)
	key := "rope_parameters"
	if c.Has("rope_scaling") {
		key = "rope_scaling"
	}
	rope := &jsonobj.Object{Name: c.Name + ": " + key, Keys: jsonobj.Get(c, key, map[string]json.RawMessage{})}
	jsonobj.Require(rope, "partial_rotary_factor", 1.0)
	if rope.Has("full_attention") {
		rope.Fail("settings for each layer type are not supported: choose another model")
	}
	m.RopeTheta = jsonobj.Positive(rope, "rope_theta", jsonobj.Positive(c, "rope_theta", 10000.0))
	switch m.RopeScaling = jsonobj.Get(rope, "rope_type", jsonobj.Get(rope, "type", "default")); m.RopeScaling {
	case "default":
		m.RopeScaling = "none"
	case "linear":
		m.RopeFactor = jsonobj.Positive(rope, "factor", 0.0)
	case "llama3":
		const original = "original_max_position_embeddings"
		m.RopeFactor = jsonobj.Positive(rope, "factor", 0.0)
		m.RopeLowFreq = jsonobj.Positive(rope, "low_freq_factor", 0.0)
		m.RopeHighFreq = jsonobj.Positive(rope, "high_freq_factor", 0.0)
		m.RopePositions = jsonobj.Positive(c, original, jsonobj.Positive(rope, original, m.Positions))
	default:
		rope.Fail("rope_type is %.40q, but only default, linear and llama3 are supported: choose another model",
			m.RopeScaling)
	}
	c.Err = cmp.Or(c.Err, rope.Err)
}

func (s sibling) write(m Shape) map[string]any {
	return map[string]any{
		"architectures":           []string{s.class},
		"vocab_size":              m.Vocab,
		"max_position_embeddings": m.Positions,
		"hidden_size":             m.Dim,
		"num_hidden_layers":       m.Depth,
		"num_attention_heads":     m.Heads,
		"num_key_value_heads":     cmp.Or(m.KVHeads, m.Heads),
		"head_dim":                cmp.Or(m.HeadDim, m.Dim/m.Heads),
		"intermediate_size":       m.Hidden,
		"hidden_act":              "silu",
		"rms_norm_eps":            Float(m.NormEps),
		"tie_word_embeddings":     !m.Untied,
		"rope_theta":              Float(m.RopeTheta),
		"rope_scaling":            writeScaling(m),
	}
}

func writeScaling(m Shape) map[string]any {
	switch m.RopeScaling {
	case "linear":
		return map[string]any{"rope_type": "linear", "type": "linear", "factor": Float(m.RopeFactor)}
	case "llama3":
		return map[string]any{
			"rope_type":                        "llama3",
			"factor":                           Float(m.RopeFactor),
			"low_freq_factor":                  Float(m.RopeLowFreq),
			"high_freq_factor":                 Float(m.RopeHighFreq),
			"original_max_position_embeddings": m.RopePositions,
		}
	}
	return nil
}

func (s sibling) build(m Shape) (model.Model, error) {
	c := llama.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		KVHeads: m.KVHeads, HeadDim: m.HeadDim, Hidden: m.Hidden, Positions: m.Positions, NormEps: m.NormEps,
		RopeTheta: m.RopeTheta, Untied: m.Untied, QKVBias: s.qkvBias, QKNorm: s.qkNorm}
	if m.RopeScaling != "" && m.RopeScaling != "none" {
		c.RopeScaling = llama.RopeScaling{Type: m.RopeScaling, Factor: m.RopeFactor, LowFreqFactor: m.RopeLowFreq,
			HighFreqFactor: m.RopeHighFreq, OriginalPositions: m.RopePositions}
	}
	return llama.New(c)
}
