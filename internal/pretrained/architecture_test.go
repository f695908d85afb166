package pretrained

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/runfile"
)

// folder makes a folder from pairs of name and content.
func folder(pairs ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for pair := range slices.Chunk(pairs, 2) {
		files[pair[0]] = &fstest.MapFile{Data: []byte(pair[1])}
	}
	return files
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestArchitecture(t *testing.T) {
	llama := runfile.Model{Type: "llama", Vocab: 32000, Positions: 2048, Dim: 4096, Depth: 32, Heads: 32, KVHeads: 32,
		HeadDim: 128, Hidden: 11008, NormEps: 1e-6, Untied: true, RopeTheta: 1e4, RopeScaling: "none"}
	linear, llama3, qwen2 := llama, llama, llama
	linear.RopeScaling, linear.RopeFactor = "linear", 2
	llama3.RopeTheta, llama3.RopeScaling, llama3.RopeFactor = 5e5, "llama3", 32
	llama3.RopeLowFreq, llama3.RopeHighFreq, llama3.RopePositions = 1, 4, 512
	qwen2.Type, qwen2.Vocab, qwen2.Hidden, qwen2.Positions = "qwen2", 151936, 22016, 32768
	qwen3 := qwen2
	qwen3.Type, qwen3.Heads, qwen3.KVHeads, qwen3.Untied = "qwen3", 8, 8, false
	const scaling = `"rope_type": "llama3", "factor": 32.0, "low_freq_factor": 1, "high_freq_factor": 4,
		"original_max_position_embeddings": 512`
	for _, c := range []struct {
		keys string
		want runfile.Model
	}{
		{`"gpt2", "n_inner": null`,
			runfile.Model{Type: "gpt", Vocab: 50257, Positions: 1024, Dim: 768, Depth: 12, Heads: 12}},
		{`"vit", "image_size": [32, 32]`, runfile.Model{Type: "hf-vit", Image: 32, Patch: 16, Channels: 3, Dim: 768,
			Depth: 12, Heads: 12, Hidden: 3072, NormEps: 1e-12, Classes: 2}},
		{`"llama", "rope_scaling": null`, llama},
		{`"llama", "rope_scaling": {"type": "linear", "factor": 2}`, linear},
		{`"llama", "rope_theta": 5e5, "rope_scaling": {` + scaling + `}`, llama3},
		{`"llama", "rope_parameters": {"rope_theta": 5e5, ` + scaling + `}`, llama3},
		{`"qwen2", "sliding_window": 4096, "use_sliding_window": false, "layer_types": ["full_attention"]`, qwen2},
		{`"qwen3", "num_attention_heads": 8, "num_key_value_heads": null, "tie_word_embeddings": true`, qwen3},
	} {
		described, err := json.Marshal(Describe(c.want))
		if err != nil {
			t.Fatal(err)
		}
		for _, config := range []string{"\ufeff{\r\n\"model_type\": " + c.keys + "}", string(described)} {
			if got, err := Architecture(folder(ConfigFile, config)); err != nil || got != c.want {
				t.Errorf("%s:\n got %+v, %v\nwant %+v", config, got, err, c.want)
			}
		}
	}
}

func TestUnsupportedKeysAreNamed(t *testing.T) {
	for _, c := range [][2]string{
		{`"qwen3_moe"`, `model_type "qwen3_moe" is not supported`},
		{`"gpt2", "activation_function": "relu"`, `activation_function is "relu", but only gelu_new`},
		{`"gpt2", "n_inner": 100`, "n_inner is 100"},
		{`"gpt2", "layer_norm_epsilon": 1e-6`, "layer_norm_epsilon is 1e-6"},
		{`"gpt2", "scale_attn_by_inverse_layer_idx": true`, "scale_attn_by_inverse_layer_idx is true"},
		{`"gpt2", "n_head": "12"`, "n_head has the wrong type"},
		{`"gpt2", "n_head`, "config.json is damaged"},
		{`"llama", "num_attention_heads": 0`, "num_attention_heads must be a positive number"},
		{`"llama", "quantization_config": {"bits": 4}`, "quantized models are not supported"},
		{`"llama", "attention_bias": true`, "attention_bias is true"},
		{`"llama", "sliding_window": 64`, "sliding_window is not supported"},
		{`"llama", "auto_map": {"AutoModelForCausalLM": "own.Model"}`, "auto_map"},
		{`"llama", "rope_scaling": {"type": "dynamic"}`, `rope_scaling: rope_type is "dynamic"`},
		{`"llama", "rope_scaling": {"type": "linear"}`, "factor must be a positive number"},
		{`"qwen3", "rope_parameters": {"rope_type": "yarn", "truncate": false}`, "rope_parameters: truncate is false"},
		{`"phi3", "rope_scaling": {"type": "yarn"}`, `rope_type "yarn" is not supported for Phi-3`},
		{`"phi3", "rope_scaling": {"type": "longrope", "short_factor": [0]}`, "short_factor must be a list of positive"},
		{`"mistral", "layer_types": ["full_attention"]`, `layer_types has "full_attention" for block 1`},
		{`"gemma3"`, "also reads images"},
		{`"gemma3_text", "final_logit_softcapping": 30`, "final_logit_softcapping is not supported"},
		{`"gemma3_text", "layer_types": ["full_attention", "sliding_attention"]`, "layer_types has"},
		{`"smollm3", "num_hidden_layers": 3, "no_rope_layers": [1, 0, 0]`, "no_rope_layers must have"},
		{`"qwen3", "rope_parameters": {"partial_rotary_factor": 0.5}`, "partial_rotary_factor is 0.5"},
		{`"qwen3", "layer_types": ["full_attention", "sliding_attention"]`, `layer_types has "sliding_attention"`},
		{`"qwen2", "use_sliding_window": true`, "use_sliding_window is true"},
		{`"vit", "image_size": [32, 64]`, "only squares"},
		{`"vit", "id2label": {"0": "cat", "2": "dog"}`, "none for label 1"},
	} {
		_, err := Architecture(folder(ConfigFile, `{"model_type": `+c[0]+"}"))
		wantError(t, err, c[1])
	}
}

func TestNormalization(t *testing.T) {
	for _, c := range []struct {
		config string
		want   []float32
	}{
		{`{"rescale_factor": 0.00392156862745098}`, []float32{0.5, 0.5, 0.5, 0.5}},
		{`{"image_mean": [0.1, 0.2], "image_std": 0.3}`, []float32{0.1, 0.2, 0.3, 0.3}},
		{`{"image_mean": [0.1, 0.2], "do_normalize": false}`, []float32{0, 0, 1, 1}},
	} {
		mean, std, err := Normalization(folder(PreprocessorFile, c.config), 2)
		if err != nil || !slices.Equal(append(mean, std...), c.want) {
			t.Errorf("%s: %v, %v, %v", c.config, mean, std, err)
		}
	}
	_, _, err := Normalization(folder(PreprocessorFile, `{"image_std": [1]}`), 2)
	wantError(t, err, "image_std has 1 values")
}
