package match

import (
	"time"

	"shoal/scripts/internal/torch"
	"shoal/scripts/internal/trainer"
)

// Torch is a Python process that runs a script built on side.py. It is not safe for concurrent use.
type Torch struct{ *torch.Process }

// Ops lists the kernelbench ops, other than matrix products, that PyTorch also has.
var Ops = []string{"GELU", "GELUBackward", "LayerNorm", "LayerNormBackward", "Attention", "AttentionBackward",
	"Softmax", "SoftmaxBackward", "CrossEntropy", "AdamW", "ToBF16", "FromBF16"}

// Request is one request to the Python process. Unused fields stay empty.
type Request struct {
	Ask string `json:"ask"`

	Op    string `json:"op,omitempty"`
	Shape string `json:"shape,omitempty"`

	Way         string         `json:"way,omitempty"` // prepare only this variant of a step
	Model       string         `json:"model,omitempty"`
	Config      map[string]int `json:"config,omitempty"`
	Batch       int            `json:"batch,omitempty"`
	AdamW       map[string]any `json:"adamw,omitempty"`
	WeightDecay float64        `json:"weight_decay,omitempty"`

	ID           int     `json:"id"`
	Milliseconds float64 `json:"milliseconds,omitempty"`
}

// Step returns a request for training steps of a model in models.py, with the settings of package trainer.
func Step(model string, config map[string]int, batch int) Request {
	h := trainer.Hyper
	return Request{Ask: "step", Model: model, Config: config, Batch: batch, WeightDecay: h.WeightDecay,
		AdamW: map[string]any{"lr": h.LR, "betas": []float64{h.Beta1, h.Beta2}, "eps": h.Eps}}
}

// Made lists the variants that the Python process has prepared.
type Made struct {
	Ways []struct {
		ID   int
		Name string
	}
	Parameters int
	Missing    string // why a variant is unavailable
}

// Make asks the Python process to prepare an op or a step, and returns one Side per variant.
func (t Torch) Make(r Request) (Made, []*Side, error) {
	var m Made
	if err := t.Ask(r, &m); err != nil {
		return m, nil, err
	}
	var sides []*Side
	for _, w := range m.Ways {
		sides = append(sides, &Side{Name: w.Name, Turn: func(d time.Duration) (float64, error) {
			var took struct{ Seconds float64 }
			err := t.Ask(Request{Ask: "turn", ID: w.ID, Milliseconds: float64(d) / float64(time.Millisecond)}, &took)
			return took.Seconds, err
		}})
	}
	return m, sides, nil
}
