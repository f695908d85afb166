package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// result is the content of gpu-check.json.
type result struct {
	Rehearsal bool      `json:"rehearsal,omitempty"` // ran on the CPU, so the times are meaningless
	Card      card      `json:"card"`
	Parts     []outcome `json:"parts"`
	Rows      []row     `json:"rows"`
	Notes     []string  `json:"notes"`
	Goals     []goal    `json:"goals"`
}

// goal is a speed target. It is open if the measurements for it are missing.
type goal struct {
	Name string   `json:"name"`
	Want float64  `json:"want"`
	Got  *float64 `json:"got"` // nil: open
}

func (g *goal) verdict() string {
	switch {
	case g.Got == nil:
		return "open"
	case *g.Got >= g.Want:
		return "met"
	}
	return "**missed**"
}

// add records a part's findings. A later row replaces an earlier one for the same measurement.
func (r *result) add(o outcome) {
	r.Parts = append(r.Parts, o)
	for _, f := range o.found {
		switch {
		case f.Card != nil:
			r.Card = *f.Card
		case f.Row != nil:
			if i := slices.IndexFunc(r.Rows, func(o row) bool {
				return o.Name == f.Row.Name && o.Shape == f.Row.Shape && o.Precision == f.Row.Precision
			}); i >= 0 {
				r.Rows[i] = *f.Row
			} else {
				r.Rows = append(r.Rows, *f.Row)
			}
		case f.LeftOut != "":
			r.Parts[len(r.Parts)-1].LeftOut = f.LeftOut
		case f.Note != "":
			r.Notes = append(r.Notes, f.Note)
		}
	}
}

// judge compares the rows with the goals. If a goal covers several rows, the worst one counts.
func (r *result) judge() {
	r.Goals = nil
	ofCuBLAS := .55
	if r.Card.Capability == 90 {
		ofCuBLAS = .8
	}
	for _, g := range []struct {
		name           string
		want           float64
		row, precision string
		reached        func(row) float64
	}{
		{name: "exact float32 products, of the card's float32 rate", want: .6, row: "MatMul", precision: inFloat32,
			reached: func(m row) float64 { return m.FLOPs / m.Seconds / 1e9 / r.Card.GFLOPS }},
		{name: "bf16 products by own kernels, of PyTorch's cuBLAS", want: ofCuBLAS, row: "MatMul", precision: inBF16,
			reached: func(m row) float64 { return m.PyTorch["torch"] / m.Seconds }},
		{name: "bf16 products where cuBLAS is found, of PyTorch's", want: 1, row: "MatMul", precision: byCuBLAS,
			reached: func(m row) float64 { return m.PyTorch["torch"] / m.Seconds }},
		{name: "bf16 training step, of PyTorch eager", want: .8, row: "training step", precision: inBF16,
			reached: func(m row) float64 { return m.PyTorch["eager"] / m.Seconds }},
	} {
		worst := math.Inf(1)
		for _, m := range r.Rows {
			if strings.HasPrefix(m.Name, g.row) && m.Precision == g.precision {
				worst = min(worst, g.reached(m))
			}
		}
		goal := goal{Name: g.name, Want: g.want}
		if !r.Rehearsal && worst > 0 && !math.IsInf(worst, 0) {
			goal.Got = &worst
		}
		r.Goals = append(r.Goals, goal)
	}
}

// save writes the results so far.
func (r *result) save(folder string) error {
	r.judge()
	data, err := json.MarshalIndent(r, "", "\t")
	return errors.Join(err, os.WriteFile(filepath.Join(folder, "gpu-check.json"), data, 0o644),
		os.WriteFile(filepath.Join(folder, "gpu-check.md"), r.table(), 0o644))
}

// failed names the parts that failed and the goals that were missed.
func (r *result) failed() error {
	var list []error
	for _, p := range r.Parts {
		if p.Error != "" {
			list = append(list, fmt.Errorf("%s: %s", p.Part, p.Error))
		}
	}
	for _, g := range r.Goals {
		if g.Got != nil && *g.Got < g.Want {
			list = append(list, fmt.Errorf("%s: %.2f, want %.2f", g.Name, *g.Got, g.Want))
		}
	}
	return errors.Join(list...)
}

// table returns the result as Markdown.
func (r *result) table() []byte {
	var b bytes.Buffer
	c := r.Card
	fmt.Fprintf(&b, "# %s\n\n", c.Name)
	if r.Rehearsal {
		b.WriteString("A rehearsal on the CPU: the times mean nothing.\n\n")
	}
	fmt.Fprintf(&b, "Compute capability %d.%d, %d multiprocessors, %.0f GiB, CUDA %d.%d",
		c.Capability/10, c.Capability%10, c.Multiprocessors,
		float64(c.Memory)/(1<<30), c.CUDA/1000, c.CUDA%1000/10)
	if c.PyTorch != "" {
		fmt.Fprintf(&b, ", PyTorch %s", c.PyTorch)
	}
	b.WriteString(".\n\n| precision | what | shape | ms | PyTorch, ms | times as fast | " +
		"TFLOP/s | tokens/s | GPU memory, GiB | launches | waits |\n" +
		"| --- | --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n")
	for _, m := range r.Rows {
		theirs, times := m.comparison()
		fmt.Fprintf(&b, "| %s | %s | %s | %.3f | %s | %s | %s | %s | %s | %s | %s |\n",
			m.Precision, m.Name, m.Shape, m.Seconds*1e3, theirs, times,
			number("%.1f", m.FLOPs/m.Seconds/1e12), number("%.0f", float64(m.Tokens)/m.Seconds),
			number("%.1f", float64(m.Memory)/(1<<30)), number("%.0f", float64(m.Launches)), number("%.0f", float64(m.Waits)))
	}
	b.WriteString("\n| part | seconds | outcome |\n| --- | ---: | --- |\n")
	for _, p := range r.Parts {
		outcome := "passed"
		if p.Error != "" {
			outcome = "**failed**: " + p.Error
		} else if p.LeftOut != "" {
			outcome = "left out: " + p.LeftOut
		}
		fmt.Fprintf(&b, "| %s | %.0f | %s |\n", p.Part, p.Seconds, outcome)
	}
	b.WriteString("\n| goal | at least | reached | |\n| --- | ---: | ---: | --- |\n")
	for _, g := range r.Goals {
		got := ""
		if g.Got != nil {
			got = fmt.Sprintf("%.2f", *g.Got)
		}
		fmt.Fprintf(&b, "| %s | %.2f | %s | %s |\n", g.Name, g.Want, got, g.verdict())
	}
	for _, n := range r.Notes {
		fmt.Fprintf(&b, "\n- %s", n)
	}
	b.WriteString("\n")
	return b.Bytes()
}

// comparison formats PyTorch's times and Shoal's speedups: every variant for a step, only the fastest for an op.
func (m *row) comparison() (theirs, times string) {
	ways := slices.SortedFunc(maps.Keys(m.PyTorch),
		func(a, b string) int { return cmp.Compare(m.PyTorch[a], m.PyTorch[b]) })
	if m.Tokens == 0 {
		ways = ways[:min(1, len(ways))]
	}
	var t, x []string
	for _, way := range ways {
		t = append(t, fmt.Sprintf("%s %.3f", way, m.PyTorch[way]*1e3))
		x = append(x, fmt.Sprintf("%.2f", m.PyTorch[way]/m.Seconds))
	}
	return strings.Join(t, "; "), strings.Join(x, "; ")
}

// number formats x, or returns "" for 0, which means no value.
func number(format string, x float64) string {
	if x == 0 {
		return ""
	}
	return fmt.Sprintf(format, x)
}
