package runfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestInherit(t *testing.T) {
	parent, err := Parse([]byte("model: {type: qwen3, dim: 50, heads: 4, head_dim: 8, rope_scaling: llama3}"))
	if err != nil {
		t.Fatal(err)
	}
	d := Read([]byte("model: {from: a, context: 7}"))
	d.Inherit(parent.Model)
	got, err := d.Run()
	want := parent.Model
	want.From, want.Context, want.Positions, want.KVHeads, want.Hidden = "a", 7, 128, 4, 200
	if err != nil || got.Model != want || want.CheckParent(parent.Model) != nil {
		t.Errorf("got %+v, %v\nwant %+v", got.Model, err, want)
	}
	if again, err := Parse(Marshal(got)); err != nil || again != got {
		t.Errorf("Marshal and Parse give %+v, %v", again, err)
	}
	want.RopeTheta = 5
	if err := want.CheckParent(parent.Model); !strings.Contains(fmt.Sprint(err), "model.rope_theta: is 5") {
		t.Errorf("another theta: %v", err)
	}
}

func TestConflictsInFineTuning(t *testing.T) {
	for text, want := range map[string]string{
		"model: {type: llama, kv_heads: 3}":                            "model.kv_heads: 3 does not divide",
		"model: {type: llama, head_dim: 3}":                            "heads of an even width",
		"model: {type: llama, rope_scaling: llama3, rope_low_freq: 4}": "model.rope_high_freq: must be more",
		"model: {from: [a, b]}":                                        "model.from: ",
		"train: {keep: best}":                                          "set train.eval_every",
		"{train: {eval_every: 5}, data: {eval: 0}}":                    "data.eval is 0",
	} {
		if _, err := Parse([]byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
