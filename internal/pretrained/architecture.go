package pretrained

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"maps"
	"reflect"
	"slices"

	"shoal/runfile"
)

// Architecture returns the model that a folder's config.json describes. Absent keys have the defaults of transformers.
// It refuses any setting that Shoal would compute differently. Context is 0 unless Shoal trained the model.
func Architecture(fsys fs.FS) (runfile.Model, error) {
	config, err := readConfig(fsys)
	if err != nil {
		return runfile.Model{}, err
	}
	parse := parseModel
	if config.has("shoal_run_file") {
		parse = parseOwn
	}
	m := parse(config)
	return m, config.err
}

// parseOwn returns the model described by the run file that Shoal embeds in config.json. Other programs read the
// standard keys instead, so those keys must agree with the run file.
func parseOwn(c *object) runfile.Model {
	run, err := runfile.Parse([]byte(get(c, "shoal_run_file", "")))
	if err != nil {
		c.fail("shoal_run_file: %v", err)
		return runfile.Model{}
	}
	m := run.WithoutPaths().Model
	m.Positions = cmp.Or(m.Positions, m.Context)
	want, kind := Describe(m), get(c, "model_type", "")
	const changed = "%s is %v, but shoal_run_file implies %v: the file was changed"
	switch {
	case m.Type == runfile.Custom:
		c.fail("this is a Go program's own model: only that program can run it")
	case m.Type == "vit" && (kind == want["model_type"] || kind == "vit"): // release 1 wrote no prefix
	case kind != want["model_type"]:
		c.fail(changed, "model_type", kind, want["model_type"])
	default:
		got := Describe(parseModel(c))
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(want))) { // derived keys such as n_ctx come last
			if !reflect.DeepEqual(got[key], want[key]) {
				c.fail(changed, key, got[key], want[key])
			}
		}
	}
	return m
}

func parseModel(c *object) runfile.Model {
	for _, key := range []string{"quantization_config", "quantization"} {
		if c.has(key) {
			c.fail("it has %s, but quantized models are not supported: download the original model", key)
		}
	}
	if len(get(c, "pruned_heads", map[string]any{})) > 0 {
		c.fail("pruned_heads is not supported: choose another model")
	}
	var m runfile.Model
	switch kind := get(c, "model_type", ""); kind {
	case "gpt2":
		m = parseGPT2(c)
	case "llama", "qwen2", "qwen3":
		m = parseLlama(c, kind)
	case "vit":
		m = parseViT(c)
	default:
		c.fail("model_type %.40q is not supported: choose a model of type gpt2, llama, qwen2, qwen3 or vit", kind)
	}
	code := get(c, "auto_map", map[string]any{})
	if code["AutoModelForCausalLM"] != nil || code["AutoModelForImageClassification"] != nil {
		c.fail("auto_map asks for the model's own Python code, which is not supported: choose another model")
	}
	return m
}

// gpt2Eps is the epsilon of the norms in package gpt.
const gpt2Eps = 1e-5

func parseGPT2(c *object) runfile.Model {
	m := runfile.Model{ // transformers accepts the other models' names for the sizes, too
		Type:      "gpt",
		Vocab:     positive(c, "vocab_size", 50257),
		Positions: positive(c, "max_position_embeddings", positive(c, "n_positions", 1024)),
		Dim:       positive(c, "hidden_size", positive(c, "n_embd", 768)),
		Depth:     positive(c, "num_hidden_layers", positive(c, "n_layer", 12)),
		Heads:     positive(c, "num_attention_heads", positive(c, "n_head", 12)),
	}
	require(c, "activation_function", "gelu_new", "gelu_pytorch_tanh", "gelu_fast")
	require(c, "n_inner", 4*m.Dim)
	require(c, "layer_norm_epsilon", gpt2Eps)
	require(c, "tie_word_embeddings", true)
	require(c, "scale_attn_weights", true)
	require(c, "scale_attn_by_inverse_layer_idx", false)
	require(c, "add_cross_attention", false)
	return m
}

// llamaDefaults holds the defaults that differ within the family. Zero means derived from other keys.
var llamaDefaults = map[string]runfile.Model{
	"llama": {Vocab: 32000, Hidden: 11008, Positions: 2048},
	"qwen2": {Vocab: 151936, Hidden: 22016, Positions: 32768, KVHeads: 32},
	"qwen3": {Vocab: 151936, Hidden: 22016, Positions: 32768, KVHeads: 32, HeadDim: 128},
}

func parseLlama(c *object, kind string) runfile.Model {
	defaults := llamaDefaults[kind]
	if c.keys["num_key_value_heads"] != nil { // even null replaces this default
		defaults.KVHeads = 0
	}
	m := runfile.Model{
		Type:      kind,
		Vocab:     positive(c, "vocab_size", defaults.Vocab),
		Positions: positive(c, "max_position_embeddings", defaults.Positions),
		Dim:       positive(c, "hidden_size", 4096),
		Depth:     positive(c, "num_hidden_layers", 32),
		Heads:     positive(c, "num_attention_heads", 32),
		Hidden:    positive(c, "intermediate_size", defaults.Hidden),
		NormEps:   positive(c, "rms_norm_eps", 1e-6),
		Untied:    !get(c, "tie_word_embeddings", false),
	}
	m.KVHeads = positive(c, "num_key_value_heads", cmp.Or(defaults.KVHeads, m.Heads))
	m.HeadDim = positive(c, "head_dim", cmp.Or(defaults.HeadDim, m.Dim/m.Heads))
	require(c, "hidden_act", "silu", "swish")
	require(c, "mlp_bias", false)
	if kind != "qwen2" { // Qwen2 has its biases whatever the key says
		require(c, "attention_bias", false)
	}
	requireFullAttention(c, kind)
	parseRoPE(c, &m)
	return m
}

func requireFullAttention(c *object, kind string) {
	require(c, "is_causal", true)
	require(c, "use_sliding_window", false)
	if kind == "llama" && c.has("sliding_window") { // Qwen names a window even if it uses none
		c.fail("sliding_window is not supported: choose another model")
	}
	for _, layer := range get(c, "layer_types", []string{}) {
		if layer != "full_attention" {
			c.fail("layer_types has %.40q, but only full_attention is supported: choose another model", layer)
		}
	}
}

// parseRoPE reads the RoPE keys: rope_theta and rope_scaling in transformers 4, or rope_parameters in version 5.
func parseRoPE(c *object, m *runfile.Model) {
	require(c, "rope_interleaved", false)
	require(c, "partial_rotary_factor", 1.0)
	key := "rope_parameters"
	if c.has("rope_scaling") {
		key = "rope_scaling"
	}
	rope := &object{name: c.name + ": " + key, keys: get(c, key, map[string]json.RawMessage{})}
	require(rope, "partial_rotary_factor", 1.0)
	if rope.has("full_attention") {
		rope.fail("settings for each layer type are not supported: choose another model")
	}
	m.RopeTheta = positive(rope, "rope_theta", positive(c, "rope_theta", 10000.0))
	switch m.RopeScaling = get(rope, "rope_type", get(rope, "type", "default")); m.RopeScaling {
	case "default":
		m.RopeScaling = "none"
	case "linear":
		m.RopeFactor = positive(rope, "factor", 0.0)
	case "llama3":
		const original = "original_max_position_embeddings"
		m.RopeFactor = positive(rope, "factor", 0.0)
		m.RopeLowFreq = positive(rope, "low_freq_factor", 0.0)
		m.RopeHighFreq = positive(rope, "high_freq_factor", 0.0)
		m.RopePositions = positive(c, original, positive(rope, original, m.Positions))
	default:
		rope.fail("rope_type is %.40q, but only default, linear and llama3 are supported: choose another model",
			m.RopeScaling)
	}
	c.err = cmp.Or(c.err, rope.err)
}

func parseViT(c *object) runfile.Model {
	require(c, "hidden_act", "gelu")
	require(c, "qkv_bias", true)
	return runfile.Model{
		Type:     "hf-vit",
		Image:    side(c, "image_size", 224),
		Patch:    side(c, "patch_size", 16),
		Channels: positive(c, "num_channels", 3),
		Dim:      positive(c, "hidden_size", 768),
		Depth:    positive(c, "num_hidden_layers", 12),
		Heads:    positive(c, "num_attention_heads", 12),
		Hidden:   positive(c, "intermediate_size", 3072),
		NormEps:  positive(c, "layer_norm_eps", 1e-12),
		Classes:  cmp.Or(len(classNames(c)), get(c, "num_labels", 0), 2),
	}
}

// side reads the side length of a square, which may be written as one number or as a pair.
func side(c *object, key string, fallback int) int {
	var pair []int
	if json.Unmarshal(c.keys[key], &pair) != nil || len(pair) != 2 {
		return positive(c, key, fallback)
	}
	if pair[0] != pair[1] {
		c.fail("%s is %v, but only squares are supported: choose another model", key, pair)
	}
	return pair[0]
}
