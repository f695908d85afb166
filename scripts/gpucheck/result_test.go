package main

import (
	"strings"
	"testing"
)

// sample returns a made-up H100 result that meets every goal.
func sample() *result {
	r := &result{}
	r.add(outcome{Part: "card", Seconds: 1, found: []found{{Card: &card{Name: "H100", Capability: 90,
		Multiprocessors: 100, Memory: 80 << 30, CUDA: 13020, GFLOPS: 50000}}}})
	r.add(outcome{Part: "times", Seconds: 2, found: []found{
		{Row: &row{Name: "MatMul NN", Shape: "8x8x8", Precision: "float32", Seconds: 1e-3, FLOPs: 35e9}},
		{Row: &row{Name: "MatMul NT", Shape: "8x8x8", Precision: "float32", Seconds: 1e-3, FLOPs: 40e9}},
		{Row: &row{Name: "MatMul NN", Shape: "8x8x8", Precision: "bf16", Seconds: 1e-3,
			PyTorch: map[string]float64{"torch": .9e-3, "slower": 1}}},
		{Row: &row{Name: "training step", Shape: "GPT", Precision: "bf16", Seconds: .2, Tokens: 8192, Memory: 3 << 30,
			PyTorch: map[string]float64{"eager": .18}}},
		{Row: &row{Name: "training step", Shape: "GPT", Precision: "bf16", Seconds: .2, Tokens: 8192, Memory: 3 << 30,
			PyTorch: map[string]float64{"eager": .18, "compiled": .1}}},
		{Note: "a note"},
	}})
	return r
}

func TestTable(t *testing.T) {
	r := sample()
	r.judge()
	if err := r.failed(); err != nil {
		t.Error(err)
	}
	text := string(r.table())
	for _, want := range []string{
		"# H100\n", "Compute capability 9.0, 100 multiprocessors, 80 GiB, CUDA 13.2.",
		"| float32 | MatMul NN | 8x8x8 | 1.000 |  |  | 35.0 |  |  |",
		"| bf16 | training step | GPT | 200.000 | compiled 100.000; eager 180.000 | 0.50; 0.90 |  | 40960 | 3.0 |",
		"| bf16 | MatMul NN | 8x8x8 | 1.000 | torch 0.900 | 0.90 |  |  |  |",
		"| times | 2 | passed |",
		"| exact float32 products, of the card's float32 rate | 0.60 | 0.70 | met |",
		"| bf16 products by own kernels, of PyTorch's cuBLAS | 0.80 | 0.90 | met |",
		"| bf16 products where cuBLAS is found, of PyTorch's | 1.00 |  | open |",
		"| bf16 training step, of PyTorch eager | 0.80 | 0.90 | met |",
		"- a note\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the table lacks %q:\n%s", want, text)
		}
	}
	if strings.Count(text, "training step | GPT") != 1 {
		t.Errorf("a replaced row appears twice:\n%s", text)
	}
}

func TestJudge(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*result)
		mark   string // the first goal's cells
		fault  string
	}{
		{"one slow product is enough", func(r *result) { r.Rows[1].Seconds *= 2 },
			"0.40 | **missed**", "of the card's float32 rate: 0.40, want 0.60"},
		{"unknown clock rate", func(r *result) { r.Card.GFLOPS = 0 }, "0.60 |  | open", ""},
		{"nothing measured", func(r *result) { r.Rows = nil }, "0.60 |  | open", ""},
		{"a rehearsal", func(r *result) { r.Rehearsal = true }, "0.60 |  | open", ""},
		{"a part that failed", func(r *result) { r.Parts[1].Error = "no memory" }, "0.70 | met", "times: no memory"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := sample()
			tc.change(r)
			r.judge()
			if text := string(r.table()); !strings.Contains(text, tc.mark) {
				t.Errorf("the table lacks %q:\n%s", tc.mark, text)
			}
			if err := r.failed(); (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) {
				t.Errorf("error %v, want %q", err, tc.fault)
			}
		})
	}
}
