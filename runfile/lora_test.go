package runfile

import (
	"strings"
	"testing"
)

func TestLoRA(t *testing.T) {
	for section, want := range map[string]LoRA{
		"{rank: 0}":                             {},
		"{rank: 4}":                             {4, 8, AllLinear, 0, "bf16", ""},
		"{layers: 3}":                           {8, 16, AllLinear, 3, "bf16", ""},
		"{base: NF4}":                           {8, 16, AllLinear, 0, "nf4", ""},
		"{alpha: 1, targets: [v_proj, q_proj]}": {8, 1, "q_proj v_proj", 0, "bf16", ""},
		"{targets: 'v_proj,q_proj  v_proj'}":    {8, 16, "q_proj v_proj", 0, "bf16", ""},
	} {
		r, err := Parse([]byte("model: {type: llama}\nlora: " + section))
		if err != nil || r.LoRA != want || want.On() != (r.Precision.Params == "fp32") {
			t.Errorf("%s: got %+v, %+v, %v", section, r.LoRA, r.Precision, err)
		}
		if again, err := Parse(Marshal(r)); err != nil || again != r {
			t.Errorf("%s: read back as %+v, %v", section, again.LoRA, err)
		}
		if named := strings.Contains(string(r.Canonical()), "lora."); named != want.On() {
			t.Errorf("%s: the canonical form is %s", section, r.Canonical())
		}
	}
}

func TestLoRAFaults(t *testing.T) {
	for text, want := range map[string]string{
		"{model: {type: vit}, lora: {rank: 8}}":      "lora.rank: has no meaning with model.type vit",
		"lora: {rank: 0, base: nf4}":                 "lora.base: has no meaning",
		"lora: {}":                                   "lora: is empty",
		"lora: {r: 8}":                               `unknown key "lora.r", use rank`,
		"lora: {target_modules: [q_proj]}":           "use targets",
		"lora: {targets: '.*proj'}":                  "names such as `q_proj v_proj`",
		"lora: {targets: all-linear q_proj}":         "is not allowed here",
		"lora: {targets: []}":                        "is not allowed here",
		"lora: {rank: 8}\nprecision: {params: bf16}": "adapters need fp32",
	} {
		if strings.HasPrefix(text, "lora") {
			text += "\nmodel: {type: llama}"
		}
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
