package lora_test

import (
	"strings"
	"testing"

	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
	"shoal/model/lora"
	"shoal/model/modeltest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	tinyGPT   = must(gpt.New(gpt.Config{Vocab: 7, Context: 4, Dim: 6, Depth: 2, Heads: 2}))
	tinyLlama = must(llama.New(llama.Config{Vocab: 7, Context: 4, Dim: 8, Depth: 2, Heads: 2, KVHeads: 1, Hidden: 10,
		QKVBias: true, QKNorm: true, Untied: true}))
)

func TestGradients(t *testing.T) {
	for name, m := range map[string]*lora.Model{
		"gpt":     must(lora.New(tinyGPT, lora.Config{Rank: 2, Alpha: 3})),
		"llama":   must(lora.New(tinyLlama, lora.Config{Rank: 3, Alpha: 1})),
		"last":    must(lora.New(tinyLlama, lora.Config{Rank: 2, Alpha: 2, Blocks: 1})),
		"q and v": must(lora.New(tinyLlama, lora.Config{Rank: 1, Alpha: 2, Targets: []string{"q_proj", "v_proj"}})),
	} {
		t.Run(name, func(t *testing.T) { modeltest.Check(t, m, modeltest.Config{Vocab: 7, Classes: 7}) })
	}
}

func TestOnlyAdaptersAreParameters(t *testing.T) {
	before := model.Describe(tinyGPT)
	m := must(lora.New(tinyGPT, lora.Config{Rank: 2, Alpha: 2, Targets: []string{"h.1.attn.c_proj"}, Prefix: "p."}))
	var names []string
	for _, u := range m.Units() {
		for _, p := range u.Params {
			names = append(names, p.Name)
		}
	}
	if got := strings.Join(names, " "); got != "p.h.1.attn.c_proj.lora_A.weight p.h.1.attn.c_proj.lora_B.weight" {
		t.Errorf("parameters %s", got)
	}
	if n := len(model.BaseTensors(m)); n != 4+2*12 {
		t.Errorf("%d base tensors", n)
	}
	if model.Describe(tinyGPT) != before {
		t.Error("the original model has changed")
	}
}

func TestLastBlocks(t *testing.T) {
	all := must(lora.New(tinyGPT, lora.Config{Rank: 2, Alpha: 2}))
	if model.Describe(must(lora.New(tinyGPT, lora.Config{Rank: 2, Alpha: 2, Blocks: 2}))) != model.Describe(all) {
		t.Error("both blocks are not all blocks")
	}
	units := must(lora.New(tinyGPT, lora.Config{Rank: 2, Alpha: 2, Blocks: 1})).Units()
	if len(units[1].Params) != 0 || len(units[2].Params) != len(all.Units()[2].Params) {
		t.Errorf("units %v", units)
	}
}

func TestRefusals(t *testing.T) {
	for want, c := range map[string]lora.Config{
		"lora.rank is 0":          {Alpha: 1},
		"lora.alpha is 0":         {Rank: 1},
		"lora.layers is 3, but":   {Rank: 1, Alpha: 1, Blocks: 3},
		`no layer "h.0.mlp.c_fc"`: {Rank: 1, Alpha: 1, Blocks: 1, Targets: []string{"h.0.mlp.c_fc"}},
		`no layer "proj": choose from c_attn, c_fc, c_proj`: {Rank: 1, Alpha: 1, Targets: []string{"c_fc", "proj"}},
	} {
		if _, err := lora.New(tinyGPT, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
