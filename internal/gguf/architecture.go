package gguf

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"shoal/internal/jsonobj"
)

// An architecture is how llama.cpp computes one model_type.
type architecture struct {
	name        string            // general.architecture
	layers      map[string]string // the tensors' names, where they differ from llamaLayers
	transposed  bool              // the folder has the blocks' matrices as (in, out)
	interleaved bool              // RoPE turns neighbors, while transformers pairs the two halves of a head
	scalings    []string          // the values of rope_type that it has, besides linear and yarn
	describe    func(*network)
}

// architectures has an entry for each language model of package family, by model_type.
var architectures = map[string]architecture{
	"gpt2":        {name: "gpt2", layers: gpt2Layers, transposed: true, describe: (*network).gpt2},
	"llama":       {name: "llama", interleaved: true, scalings: []string{"llama3"}, describe: (*network).llama},
	"mistral":     {name: "llama", interleaved: true, scalings: []string{"llama3"}, describe: (*network).llama},
	"qwen2":       {name: "qwen2", describe: (*network).llama},
	"qwen3":       {name: "qwen3", describe: (*network).llama},
	"gemma3_text": {name: "gemma3", layers: gemmaLayers, describe: (*network).gemma3},
	"phi3":        {name: "phi3", scalings: []string{"longrope"}, describe: (*network).phi3},
	"smollm3":     {name: "smollm3", interleaved: true, describe: (*network).smolLM3},
	"granite":     {name: "granite", interleaved: true, scalings: []string{"llama3"}, describe: (*network).granite},
}

// A network turns a config.json into keys. It records any problem in config.
type network struct {
	architecture
	file   *File
	config *jsonobj.Object

	vocab, positions, dim, depth, heads, headDim int

	normOffset float32 // what the model adds to the weights of its norms
	queryScale float32 // a factor for the queries that llama.cpp doesn't apply, or 0
}

func newNetwork(f *File, config *jsonobj.Object) *network {
	kind := jsonobj.Get(config, "model_type", "")
	n := &network{architecture: architectures[kind], file: f, config: config}
	if n.name == "" {
		n.refuse("model_type %.40q", kind)
		return n
	}
	f.set("general.architecture", n.name)
	n.vocab = n.size("vocab_size")
	n.describe(n)
	n.set("context_length", n.positions)
	n.set("embedding_length", n.dim)
	n.set("block_count", n.depth)
	n.set("attention.head_count", n.heads)
	return n
}

func (n *network) set(key string, value any) { n.file.set(n.name+"."+key, value) }
func (n *network) size(key string) int       { return jsonobj.Positive(n.config, key, 0) }
func (n *network) number(key string) float64 { return jsonobj.Positive(n.config, key, 0.0) }

func (n *network) refuse(format string, args ...any) {
	n.config.Err = cmp.Or(n.config.Err, cannot(format, args...))
}

func (n *network) note(format string, args ...any) {
	n.file.Notes = append(n.file.Notes, fmt.Sprintf(format, args...))
}

func (n *network) gpt2() {
	n.positions, n.dim, n.depth, n.heads = n.size("n_positions"), n.size("n_embd"), n.size("n_layer"), n.size("n_head")
	n.set("feed_forward_length", 4*n.dim)
	n.set("attention.layer_norm_epsilon", n.number("layer_norm_epsilon"))
}

// blocks describes what all relatives of Llama have.
func (n *network) blocks() {
	n.positions, n.dim = n.size("max_position_embeddings"), n.size("hidden_size")
	n.depth, n.heads = n.size("num_hidden_layers"), n.size("num_attention_heads")
	n.headDim = jsonobj.Positive(n.config, "head_dim", n.dim/n.heads)
	n.set("vocab_size", n.vocab)
	n.set("feed_forward_length", n.size("intermediate_size"))
	n.set("attention.head_count_kv", n.size("num_key_value_heads"))
	n.set("attention.key_length", n.headDim)
	n.set("attention.value_length", n.headDim)
	n.set("attention.layer_norm_rms_epsilon", n.number("rms_norm_eps"))
	if (n.name == "qwen2" || n.name == "phi3") && n.heads*n.headDim != n.dim {
		n.refuse("%s whose head_dim isn't hidden_size / num_attention_heads", n.name)
	}
	n.rope()
}

// llama also describes the relatives that differ only in their tensors. llama.cpp has no sliding window for any of
// them, but a window changes nothing while the context fits in it.
func (n *network) llama() {
	n.blocks()
	window := jsonobj.Get(n.config, "sliding_window", 0)
	if window > 0 && window < n.positions {
		n.note("llama.cpp and ollama have no sliding window for this model, so its context is %d tokens instead of %d",
			window, n.positions)
		n.positions, n.file.Context = window, min(window, cmp.Or(n.file.Context, window))
	}
}

func (n *network) phi3() {
	n.llama()
	n.set("attention.sliding_window", 0) // some versions require the key
}

func (n *network) granite() {
	n.llama()
	n.set("embedding_scale", n.number("embedding_multiplier"))
	n.set("residual_scale", n.number("residual_multiplier"))
	n.set("attention.scale", n.number("attention_multiplier"))
	n.set("logit_scale", n.number("logits_scaling"))
}

func (n *network) smolLM3() {
	n.llama()
	for i, turns := range jsonobj.Get(n.config, "no_rope_layers", []int{}) {
		if i < n.depth && (turns == 0) != ((i+1)%4 == 0) {
			n.refuse("SmolLM3 whose no_rope_layers aren't every fourth")
		}
	}
}

func (n *network) gemma3() {
	n.blocks()
	n.normOffset = 1
	assumed := n.headDim
	if n.depth == 62 { // that is how llama.cpp and ollama recognize the largest model
		assumed = n.dim / n.heads
	}
	n.queryScale = float32(math.Sqrt(float64(assumed) / n.number("query_pre_attn_scalar")))
	n.set("attention.sliding_window", n.size("sliding_window"))
	local := n.number("rope_local_base_freq")
	n.set("rope.freq_base_swa", local)
	n.set("rope.local.freq_base", local) // ollama's name

	const usual = 6 // every sixth block sees the whole context
	if period := n.size("sliding_window_pattern"); period != usual && min(period, usual) <= n.depth {
		n.set("attention.sliding_window_pattern", period)
		n.file.NotInOllama = errors.New("ollama assumes full attention in every sixth block, which this model lacks")
	}
}
