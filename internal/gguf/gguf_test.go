package gguf

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/x448/float16"

	"shoal/internal/family"
	"shoal/internal/tokenizer"
	"shoal/model"
)

// These tests need no llama.cpp. TestInLlamaCpp in package modeldir compares the two programs.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tiny returns a Llama with some other keys. edits are pairs of a text in tokenizer.json and its replacement.
func tiny(keys map[string]any, tokenizerDir string, edits ...string) Model {
	config := family.Write(family.Shape{Type: "llama", Vocab: 520, Context: 64, Dim: 32, Depth: 1, Heads: 8, NormEps: 1e-5,
		RopeTheta: 100})
	maps.Copy(config, keys)
	var compact bytes.Buffer
	json.Compact(&compact, must(os.ReadFile("../../testdata/tokenizers/"+tokenizerDir+"/tokenizer.json")))
	file := []byte(strings.NewReplacer(edits...).Replace(compact.String()))
	return Model{Config: must(json.Marshal(config)), TokenizerJSON: file,
		Tokenizer: must(tokenizer.Load(fstest.MapFS{"tokenizer.json": {Data: file}}))}
}

func (f *File) get(key string) any {
	if i := slices.IndexFunc(f.keys, func(p pair) bool { return p.key == key }); i >= 0 {
		return f.keys[i].value
	}
	return nil
}

func TestQ8IsClose(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		values, size, top := make([]float32, q8Block), math.Pow(10, 4*r.Float64()-2)*float64(min(i, 1)), 0.0
		for i := range values {
			values[i] = float32(r.NormFloat64() * size)
			top = max(top, math.Abs(float64(values[i])))
		}
		b := appendQ8(nil, values)
		scale := float16.Frombits(order.Uint16(b)).Float32()
		for i, v := range values { // half a step, and the rounding of the scale
			if got := scale * float32(int8(b[2+i])); !(math.Abs(float64(got-v)) <= top*(1.0/254+1.0/2000)) {
				t.Fatalf("%v became %v in a block whose largest is %v", v, got, top)
			}
		}
	}
}

func TestWrite(t *testing.T) {
	m := tiny(nil, "granite")
	m.Params = []model.Param{{Name: "model.layers.0.self_attn.k_proj.weight", Shape: []int{8, 1}},
		{Name: "lm_head.weight", Shape: []int{pieceSize/32 + 1, 32}}, {Name: "model.norm.weight", Shape: []int{3}}}
	f := must(New(m, Q8))
	var file bytes.Buffer
	count := func(_ string, first int, dst []float32) error {
		for i := range dst {
			dst[i] = float32(first + i)
		}
		return nil
	}
	if err := f.Write(&file, count); err != nil || int64(file.Len()) != f.Size() ||
		!bytes.HasPrefix(file.Bytes(), []byte(magic)) || !bytes.HasPrefix(file.Bytes()[32:], []byte(ownKey)) {
		t.Fatalf("%v, with %d of %d bytes", err, file.Len(), f.Size())
	}
	// The keys' rows are too short for Q8_0, and each head of four is interleaved.
	if want := appendBF16(nil, []float32{0, 2, 1, 3, 4, 6, 5, 7}); !bytes.HasPrefix(file.Bytes()[len(f.header()):], want) {
		t.Error("the first tensor is wrong")
	}
	err := f.Write(&file, func(_ string, _ int, dst []float32) error {
		dst[0] = float32(math.Inf(1))
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "k_proj.weight has values that are not finite") {
		t.Errorf("got %v", err)
	}
}

func TestRefusals(t *testing.T) {
	type keys = map[string]any
	for want, m := range map[string]Model{
		`model_type "bert"`: tiny(keys{"model_type": "bert"}, "granite"),
		`rope_type "llama3" for qwen2`: tiny(keys{"model_type": "qwen2", "rope_scaling": keys{"rope_type": "llama3"}},
			"granite"),
		"beta_fast":        tiny(keys{"rope_scaling": keys{"rope_type": "yarn", "beta_fast": 8}}, "granite"),
		"head_dim":         tiny(keys{"model_type": "qwen2", "head_dim": 8}, "granite"),
		"no_rope_layers":   tiny(keys{"model_type": "smollm3", "no_rope_layers": []int{0}}, "granite"),
		"add_prefix_space": tiny(nil, "granite", `"add_prefix_space":false`, `"add_prefix_space":true`),
		`\p{N}{1,4}`:       tiny(nil, "smollm3", "{1,3}", "{1,4}"),
		"byte_fallback":    tiny(nil, "phi3", `"byte_fallback":true`, `"byte_fallback":false`),
		"<0x80>":           tiny(nil, "phi3", "<0x80>", "<none>"),
		"with split":       tiny(nil, "mistral-v3", `"split":false`, `"split":true`),
		"scheme always":    tiny(nil, "mistral-v3", `"first"`, `"always"`),
		"ignore_merges": tiny(nil, "tekken", `"ignore_merges":true`, `"ignore_merges":false`,
			`"vocab":{`, `"vocab":{"qqq":515,`),
	} {
		if _, err := New(m, BF16); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestWindowLimitsContext(t *testing.T) {
	f := must(New(tiny(map[string]any{"model_type": "mistral", "sliding_window": 16}, "tekken"), BF16))
	if f.get("llama.context_length") != 16 || f.Context != 16 || len(f.Notes) != 1 {
		t.Errorf("the context is %d, with the notes %q", f.Context, f.Notes)
	}
}

func TestNameSaysWhetherTokensStrip(t *testing.T) {
	for dir, want := range map[string]string{"phi3": "my Phi 3 (phi3)", "phi4": "my Phi 3"} {
		m := tiny(nil, dir)
		m.Name = "my Phi-3"
		if got := must(New(m, BF16)).get("general.name"); got != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}
