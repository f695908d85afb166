package family

import (
	"shoal/internal/jsonobj"
	"shoal/model"
	"shoal/model/gpt"
)

func gpt2() record {
	return record{
		name: "gpt", modelType: "gpt2", title: "GPT", traits: Traits{Language: true},
		read: readGPT2, write: writeGPT2, build: buildGPT2,
		lora:        LoRA{Targets: []string{"c_attn", "c_fc", "c_proj"}, Prefix: "transformer.", Transposed: true},
		usualTokens: func(m Shape, _ bool) bool { return m.Vocab > endOfText },
	}
}

// endOfText is GPT-2's token between texts, which programs assume unless config.json says otherwise.
const endOfText = 50256

// gpt2Eps is the epsilon of the norms in package gpt.
const gpt2Eps = 1e-5

func readGPT2(c *jsonobj.Object) Shape {
	m := Shape{ // transformers accepts the other models' names for the sizes, too
		Vocab:     jsonobj.Positive(c, "vocab_size", 50257),
		Positions: jsonobj.Positive(c, "max_position_embeddings", jsonobj.Positive(c, "n_positions", 1024)),
		Dim:       jsonobj.Positive(c, "hidden_size", jsonobj.Positive(c, "n_embd", 768)),
		Depth:     jsonobj.Positive(c, "num_hidden_layers", jsonobj.Positive(c, "n_layer", 12)),
		Heads:     jsonobj.Positive(c, "num_attention_heads", jsonobj.Positive(c, "n_head", 12)),
	}
	jsonobj.Require(c, "activation_function", "gelu_new", "gelu_pytorch_tanh", "gelu_fast")
	jsonobj.Require(c, "n_inner", 4*m.Dim)
	jsonobj.Require(c, "layer_norm_epsilon", gpt2Eps)
	jsonobj.Require(c, "tie_word_embeddings", true)
	jsonobj.Require(c, "scale_attn_weights", true)
	jsonobj.Require(c, "scale_attn_by_inverse_layer_idx", false)
	jsonobj.Require(c, "add_cross_attention", false)
	return m
}

func writeGPT2(m Shape) map[string]any {
	return map[string]any{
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

func buildGPT2(m Shape) (model.Model, error) {
	return gpt.New(gpt.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		Positions: m.Positions})
}
