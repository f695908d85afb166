package modeldir

import (
	"encoding/json"
	"fmt"
	"strings"

	"shoal/internal/data"
	"shoal/runfile"
)

// The files of a trained model's folder.
const (
	modelFile  = "model.safetensors"
	configFile = "config.json"
)

// Config is the content of config.json: the usual GPT-2 keys, so that other programs can load the model, and the
// keys that Shoal needs to open it again.
type Config struct {
	ModelType     string          `json:"model_type"`
	Architectures []string        `json:"architectures,omitempty"`
	VocabSize     int             `json:"vocab_size,omitempty"`
	Positions     int             `json:"n_positions,omitempty"`
	Width         int             `json:"n_embd,omitempty"`
	Layers        int             `json:"n_layer,omitempty"`
	Heads         int             `json:"n_head,omitempty"`
	Activation    string          `json:"activation_function,omitempty"`
	Tied          bool            `json:"tie_word_embeddings,omitempty"`
	Begin         json.RawMessage `json:"bos_token_id,omitempty"`
	End           json.RawMessage `json:"eos_token_id,omitempty"`

	Classes map[string]string `json:"id2label,omitempty"` // class names by decimal label

	RunFile   string         `json:"shoal_run_file"`
	RunID     string         `json:"shoal_run_id"`
	StateHash string         `json:"shoal_state_hash"`
	Data      *data.Identity `json:"shoal_data,omitempty"` // the files it was trained on
}

// ownType is the prefix of model_type for models other than GPT. Without it, other programs would mistake the model for
// their own vision transformer, fail to find the tensors they expect, and continue with random parameters.
const ownType = "shoal-"

// endOfText is GPT-2's token between texts, which programs assume unless config.json says otherwise.
const endOfText = 50256

// describeModel returns the keys that other programs read.
func describeModel(m runfile.Model) Config {
	if m.Type != "gpt" {
		return Config{ModelType: ownType + m.Type}
	}
	c := Config{ModelType: "gpt2", Architectures: []string{"GPT2LMHeadModel"}, Activation: "gelu_new", Tied: true,
		VocabSize: m.Vocab, Positions: m.Context, Width: m.Dim, Layers: m.Depth, Heads: m.Heads}
	if m.Vocab <= endOfText {
		c.Begin, c.End = json.RawMessage("null"), json.RawMessage("null")
	}
	return c
}

// agrees returns an error if a key contradicts the embedded run file, which is authoritative.
func (c Config) agrees(m runfile.Model) error {
	want := describeModel(m)
	if c.ModelType == strings.TrimPrefix(want.ModelType, ownType) { // release 1 wrote no prefix
		want.ModelType = c.ModelType
	}
	for _, k := range []struct {
		key       string
		got, want any
	}{
		{"model_type", c.ModelType, want.ModelType},
		{"vocab_size", c.VocabSize, want.VocabSize},
		{"n_positions", c.Positions, want.Positions},
		{"n_embd", c.Width, want.Width},
		{"n_layer", c.Layers, want.Layers},
		{"n_head", c.Heads, want.Heads},
		{"activation_function", c.Activation, want.Activation},
		{"tie_word_embeddings", c.Tied, want.Tied},
	} {
		if k.got != k.want {
			return fmt.Errorf("%s is %v, but shoal_run_file implies %v: the file was changed", k.key, k.got, k.want)
		}
	}
	return nil
}
