package pretrained

import (
	"strings"
	"testing"

	"shoal/internal/family"
)

// These have the keys of the models' own config.json on Hugging Face, and the numbers of parameters that it shows.
func TestPublishedModels(t *testing.T) {
	factors := "[" + strings.Repeat("1.0, ", 47) + "1.0]"
	const phi = `"model_type": "phi3", "auto_map": {"AutoModelForCausalLM": "modeling_phi3.Phi3ForCausalLM"},
		"hidden_size": 3072, "intermediate_size": 8192, "num_hidden_layers": 32, "rms_norm_eps": 1e-05,
		"original_max_position_embeddings": 4096, "rope_theta": 10000.0, "attention_bias": false, `
	for name, c := range map[string]struct {
		keys       string
		parameters int64
		window     int
	}{
		"Mistral-7B-v0.1": {`"model_type": "mistral", "hidden_size": 4096, "intermediate_size": 14336,
			"max_position_embeddings": 32768, "num_attention_heads": 32, "num_hidden_layers": 32, "num_key_value_heads": 8,
			"rope_theta": 10000.0, "sliding_window": 4096, "vocab_size": 32000`, 7_241_732_096, 4096},
		"Mistral-7B-Instruct-v0.3": {`"model_type": "mistral", "rope_theta": 1000000.0, "sliding_window": null,
			"max_position_embeddings": 32768, "vocab_size": 32768`, 7_248_023_552, 0},
		"gemma-3-1b-it": {`"model_type": "gemma3_text", "attn_logit_softcapping": null, "final_logit_softcapping": null,
			"cache_implementation": "hybrid", "head_dim": 256, "hidden_activation": "gelu_pytorch_tanh",
			"hidden_size": 1152, "intermediate_size": 6912, "max_position_embeddings": 32768, "num_attention_heads": 4,
			"num_hidden_layers": 26, "num_key_value_heads": 1, "query_pre_attn_scalar": 256, "rope_local_base_freq": 10000,
			"rope_scaling": null, "rope_theta": 1000000, "sliding_window": 512, "sliding_window_pattern": 6,
			"vocab_size": 262144`, 999_885_952, 512},
		"Phi-3-mini-4k-instruct": {phi + `"max_position_embeddings": 4096, "num_attention_heads": 32,
			"num_key_value_heads": 32, "rope_scaling": null, "sliding_window": 2047, "tie_word_embeddings": false,
			"vocab_size": 32064`, 3_821_079_552, 2047},
		"Phi-4-mini-instruct": {phi + `"max_position_embeddings": 131072, "num_attention_heads": 24,
			"num_key_value_heads": 8, "partial_rotary_factor": 0.75, "sliding_window": 262144, "tie_word_embeddings": true,
			"vocab_size": 200064, "rope_scaling": {"type": "longrope", "long_factor": ` + factors + `, "short_factor": ` +
			factors + `}`, 3_836_021_760, 262144},
		"SmolLM3-3B": {`"model_type": "smollm3", "max_position_embeddings": 65536, "no_rope_layer_interval": 4,
			"no_rope_layers": [` + strings.Repeat("1, 1, 1, 0, ", 8) + `1, 1, 1, 0], "rope_scaling": null,
			"rope_theta": 5000000.0, "sliding_window": null, "use_sliding_window": false`, 3_075_098_624, 0},
		"granite-3.3-2b-instruct": {`"model_type": "granite", "attention_multiplier": 0.015625,
			"embedding_multiplier": 12.0, "hidden_size": 2048, "intermediate_size": 8192, "logits_scaling": 8.0,
			"max_position_embeddings": 131072, "num_hidden_layers": 40, "num_key_value_heads": 8,
			"residual_multiplier": 0.22, "tie_word_embeddings": true, "vocab_size": 49159`, 2_533_539_840, 0},
		"DeepSeek-R1-0528-Qwen3-8B": {`"model_type": "qwen3", "intermediate_size": 12288, "num_hidden_layers": 36,
			"num_key_value_heads": 8, "max_position_embeddings": 131072, "rope_scaling": {"rope_type": "yarn", "factor": 4.0,
			"original_max_position_embeddings": 32768, "attn_factor": 0.8782488562869419}`, 8_190_735_360, 0},
	} {
		shape, err := Architecture(folder(ConfigFile, "{"+c.keys+"}"))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		shape.Context = 1024
		m, err := family.Build(family.Shape(shape.Resolved()))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var parameters int64
		for _, u := range m.Units() {
			for _, p := range u.Params {
				parameters += int64(p.Len())
			}
		}
		if parameters != c.parameters || shape.Window != c.window {
			t.Errorf("%s has %d parameters and a window of %d", name, parameters, shape.Window)
		}
	}
}
