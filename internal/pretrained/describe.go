package pretrained

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"shoal/runfile"
)

// Describe returns the keys of config.json that define an architecture. It uses the form of transformers 4, which
// transformers 5 and the converters of other programs read too.
func Describe(m runfile.Model) map[string]any {
	m.Positions, m.Hidden = cmp.Or(m.Positions, m.Context), cmp.Or(m.Hidden, 4*m.Dim)
	switch {
	case m.Type == "gpt":
		return describeGPT2(m)
	case m.Llama():
		return describeLlama(m)
	case m.Type == "hf-vit":
		return describeViT(m)
	}
	// Without the prefix, other programs would mistake Shoal's vision transformer for their own, fail to find the
	// tensors they expect, and continue with random parameters.
	return map[string]any{"model_type": "shoal-" + m.Type}
}

func describeGPT2(m runfile.Model) map[string]any {
	return map[string]any{
		"model_type":          "gpt2",
		"architectures":       []string{"GPT2LMHeadModel"},
		"vocab_size":          m.Vocab,
		"n_positions":         m.Positions,
		"n_ctx":               m.Positions, // for llama.cpp
		"n_embd":              m.Dim,
		"n_layer":             m.Depth,
		"n_head":              m.Heads,
		"activation_function": "gelu_new",
		"layer_norm_epsilon":  gpt2Eps,
		"tie_word_embeddings": true,
	}
}

func describeLlama(m runfile.Model) map[string]any {
	class := map[string]string{"llama": "Llama", "qwen2": "Qwen2", "qwen3": "Qwen3"}[m.Type]
	return map[string]any{
		"model_type":              m.Type,
		"architectures":           []string{class + "ForCausalLM"},
		"vocab_size":              m.Vocab,
		"max_position_embeddings": m.Positions,
		"hidden_size":             m.Dim,
		"num_hidden_layers":       m.Depth,
		"num_attention_heads":     m.Heads,
		"num_key_value_heads":     cmp.Or(m.KVHeads, m.Heads),
		"head_dim":                cmp.Or(m.HeadDim, m.Dim/m.Heads),
		"intermediate_size":       m.Hidden,
		"hidden_act":              "silu",
		"rms_norm_eps":            float(m.NormEps),
		"tie_word_embeddings":     !m.Untied,
		"rope_theta":              float(m.RopeTheta),
		"rope_scaling":            describeScaling(m),
	}
}

func describeScaling(m runfile.Model) map[string]any {
	switch m.RopeScaling {
	case "linear":
		return map[string]any{"rope_type": "linear", "type": "linear", "factor": float(m.RopeFactor)}
	case "llama3":
		return map[string]any{
			"rope_type":                        "llama3",
			"factor":                           float(m.RopeFactor),
			"low_freq_factor":                  float(m.RopeLowFreq),
			"high_freq_factor":                 float(m.RopeHighFreq),
			"original_max_position_embeddings": m.RopePositions,
		}
	}
	return nil
}

func describeViT(m runfile.Model) map[string]any {
	return map[string]any{
		"model_type":          "vit",
		"architectures":       []string{"ViTForImageClassification"},
		"image_size":          m.Image,
		"patch_size":          m.Patch,
		"num_channels":        m.Channels,
		"hidden_size":         m.Dim,
		"num_hidden_layers":   m.Depth,
		"num_attention_heads": m.Heads,
		"intermediate_size":   m.Hidden,
		"hidden_act":          "gelu",
		"layer_norm_eps":      float(m.NormEps),
		"qkv_bias":            true,
	}
}

// float formats x so that Python never reads it as an integer, which transformers would complain about.
func float(x float64) json.Number {
	s := strconv.FormatFloat(x, 'g', -1, 64)
	if !strings.ContainsAny(s, ".e") {
		s += ".0"
	}
	return json.Number(s)
}
