package family

import (
	"cmp"
	"slices"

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

// A sibling is a family that package llama computes.
type sibling struct {
	name  string // both model.type and model_type
	title string
	class string // the class of transformers, for the key "architectures"

	// defaults holds what transformers assumes for absent keys. Zero means Llama's, or that KVHeads and HeadDim are
	// derived from other keys.
	defaults Shape
	tied     bool // the default of tie_word_embeddings

	qkvBias, qkNorm bool // see llama.Config
	idleWindow      bool // its config.json names a sliding window even if it uses none

	// A sibling with keys of its own lists them as in record. These functions then finish what the methods began.
	keys      []string
	readMore  func(*jsonobj.Object, *Shape)
	writeMore func(Shape, map[string]any)
	buildMore func(Shape, *llama.Config)
}

func (s sibling) record() record {
	return record{
		name: s.name, modelType: s.name, title: s.title, traits: Traits{Language: true, LlamaKeys: true, MLPKeys: true},
		read: s.read, write: s.write, build: s.build, keys: s.keys, scalings: []string{"linear", "llama3", "yarn"},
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
		Dim:       jsonobj.Positive(c, "hidden_size", cmp.Or(defaults.Dim, 4096)),
		Depth:     jsonobj.Positive(c, "num_hidden_layers", cmp.Or(defaults.Depth, 32)),
		Heads:     jsonobj.Positive(c, "num_attention_heads", cmp.Or(defaults.Heads, 32)),
		Hidden:    jsonobj.Positive(c, "intermediate_size", defaults.Hidden),
		NormEps:   jsonobj.Positive(c, "rms_norm_eps", cmp.Or(defaults.NormEps, 1e-6)),
		Untied:    !jsonobj.Get(c, "tie_word_embeddings", s.tied),
	}
	m.KVHeads = jsonobj.Positive(c, "num_key_value_heads", cmp.Or(defaults.KVHeads, m.Heads))
	m.HeadDim = jsonobj.Positive(c, "head_dim", cmp.Or(defaults.HeadDim, m.Dim/m.Heads))
	jsonobj.Require(c, "mlp_bias", false)
	if !s.qkvBias { // a sibling with biases has them whatever the key says
		jsonobj.Require(c, "attention_bias", false)
	}
	jsonobj.Require(c, "is_causal", true)
	jsonobj.Require(c, "use_sliding_window", false)
	switch {
	case slices.Contains(s.keys, "window"):
		if m.Window = defaults.Window; c.Has("sliding_window") {
			m.Window = jsonobj.Positive(c, "sliding_window", 0)
		} else if c.Keys["sliding_window"] != nil { // null means none
			m.Window = 0
		}
	case !s.idleWindow && c.Has("sliding_window"):
		c.Fail("sliding_window is not supported for this type of model: choose another model")
	}
	if !slices.Contains(s.keys, "full_every") { // all blocks are alike
		jsonobj.Require(c, "hidden_act", "silu", "swish")
		requireLayers(c, m)
		readRoPE(c, ropeKeys(c), &m, cmp.Or(defaults.RopeTheta, 10000))
	}
	if s.readMore != nil {
		s.readMore(c, &m)
	}
	if !slices.Contains(s.keys, "rope_share") && m.RopeShare != 0 {
		c.Fail("partial_rotary_factor is %v, but only 1 is supported for this type of model: choose another model",
			m.RopeShare)
	}
	return m
}

// layerTypes returns the value of layer_types.
func layerTypes(m Shape) (list []string) {
	for n := 1; n <= min(m.Depth, maxDepth); n++ {
		if m.Window == 0 || m.FullEvery > 0 && n%m.FullEvery == 0 {
			list = append(list, "full_attention")
		} else {
			list = append(list, "sliding_attention")
		}
	}
	return list
}

// maxDepth is above what a run file allows. It keeps a wrong config.json from filling the memory.
const maxDepth = 1 << 12

// requireLayers checks that layer_types, if it is there, has only the windows that m has.
func requireLayers(c *jsonobj.Object, m Shape) {
	want := layerTypes(m)
	for i, layer := range jsonobj.Get(c, "layer_types", []string{}) {
		if i < len(want) && layer != want[i] {
			c.Fail("layer_types has %.40q for block %d, but only %s is supported there: choose another model",
				layer, i+1, want[i])
		}
	}
}

func (s sibling) write(m Shape) map[string]any {
	keys := map[string]any{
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
	if slices.Contains(s.keys, "window") {
		if keys["sliding_window"] = nil; m.Window > 0 {
			keys["sliding_window"] = m.Window
		}
	}
	if s.writeMore != nil {
		m.Type, m.HeadDim = s.name, cmp.Or(m.HeadDim, m.Dim/m.Heads)
		s.writeMore(Resolve(m), keys)
	}
	return keys
}

func (s sibling) build(m Shape) (model.Model, error) {
	c := llama.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		KVHeads: m.KVHeads, HeadDim: m.HeadDim, Hidden: m.Hidden, Positions: m.Positions, NormEps: m.NormEps,
		RopeTheta: m.RopeTheta, Untied: m.Untied, QKVBias: s.qkvBias, QKNorm: s.qkNorm}
	c.RopeScaling, c.Window = buildScaling(m), m.Window
	if s.buildMore != nil {
		s.buildMore(m, &c)
	}
	return llama.New(c)
}
