package kernel

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Proof says which calls two devices must agree on. It goes further than Fingerprint, which every peer has to afford at
// its start: a backend chooses shapes that reach each of its kernels, and the calls are repeated with subnormals.
type Proof struct {
	Products  [][3]int // m, n and k
	Attention []GroupedShape
	Others    bool // all other ops, at sizes that reach the unrolled loops of a block of 256 threads

	// Rounded allows for operands that are rounded to bf16. Products must still be exact, because their inputs are short.
	Rounded bool
}

// Check makes the calls on both devices. Its error names the first ones whose results differ.
func (f Proof) Check(d, want Device) (err error) {
	kinds, slack := []inputs{mixed, allTiny, evenTiny, oddTiny}, 0.0
	if f.Rounded {
		kinds, slack = []inputs{eighths}, 0x1p-5
	}
	check := func(what string, slack float64, part func(*probe)) {
		for _, kind := range kinds {
			if err != nil {
				return
			}
			agree := bytes.Equal
			if f.Rounded {
				agree = func(got, want []byte) bool { return near(Floats(got), Floats(want), slack) }
			}
			same := slices.EqualFunc(results(d, kind, part), results(want, kind, part), agree)
			if err = cmp.Or(d.Sync(), want.Sync()); err == nil && !same {
				err = fmt.Errorf("its results differ from the processor's in %s%s: "+
					"update its driver, undo any overclocking, or use another device", what, kind)
			}
		}
	}
	for _, s := range f.Products {
		check("matrix products", 0, func(p *probe) {
			p.productsOf(p.size(3, s[0]), p.size(5, s[1]), p.size(4, s[2]))
		})
	}
	for _, s := range f.Attention {
		check("attention", slack, func(p *probe) {
			s := s
			s.T, s.D = p.size(3, s.T), p.size(4, s.D)
			p.grouped(s)
		})
	}
	if f.Others {
		check("elementwise ops", 0, func(p *probe) { p.elementwise(); p.activations(); p.scales(); p.dequantize() })
		check("norms and other ops on rows", 0, func(p *probe) { p.rows(); p.norms(); p.longRows() })
		check("losses", 0, func(p *probe) { p.losses(); p.unlikely() })
		check("the optimizer's ops", 0, func(p *probe) { p.update(); p.adamW(); p.faint() })
	}
	return err
}

// inputs says which values probe.floats returns. A few subnormals among ordinary values vanish in a sum, and the
// product of two is zero anyway. So whole buffers are made tiny, in turns.
type inputs int

const (
	mixed   inputs = iota
	eighths        // multiples of 1/8 up to 1, which bf16 holds
	allTiny
	evenTiny
	oddTiny
)

func (i inputs) String() string {
	if i >= allTiny {
		return " with subnormal numbers"
	}
	return ""
}

// change turns a mixed value into one of these inputs, for the n-th buffer.
func (i inputs) change(x float32, n int) float32 {
	switch {
	case i == eighths:
		return float32(int(x*4)%9) / 8
	case i == allTiny, i == evenTiny+inputs(n%2):
		return x * 0x1p-128
	}
	return x
}

// results returns the buffers that a part computes on d. Tiny inputs get small sizes, because some processors take a
// hundred times as long for subnormals.
func results(d Device, kind inputs, part func(*probe)) (all [][]byte) {
	part(&probe{d: d, large: kind < allTiny, inputs: kind, keep: func(raw []byte) { all = append(all, raw) }})
	return all
}

// near reports whether no element is off by more than this share of the largest one.
func near(got, want []float32, share float64) bool {
	largest := 0.0
	for _, x := range want {
		largest = max(largest, math.Abs(float64(x)))
	}
	return slices.EqualFunc(got, want, func(a, b float32) bool { return math.Abs(float64(a-b)) <= share*largest })
}

// longRows runs the ops whose loops are short in all other parts.
func (p *probe) longRows() {
	const rows, cols, head = 520, 8, 130
	x, columns, total := p.floats(rows*cols), p.out(cols), p.out(1)
	p.d.SumRows(columns, x, rows, cols, 1)
	p.d.Sum(total, x)
	p.d.RoPE(x, p.floats(head), x.Len/head, 1, head, 1, false)
	p.take(columns, total, x)
}

// unlikely makes probabilities subnormal, which takes large differences between logits.
func (p *probe) unlikely() {
	logits := []float32{0, 0, 0, 0, 0, 0, 0, 0, -86, -87, -90, -100}
	x, loss := p.out(len(logits)), p.out(1)
	p.d.Upload(x, Bytes(logits))
	p.d.CrossEntropy(loss, x, x, p.ints(1, 0, 1), 1, x.Len)
	p.take(loss, x)
}

// faint gives the optimizer's ops scales at which tiny gradients and moments count.
func (p *probe) faint() {
	const n = 33
	g, q, params, m, v := p.floats(n), p.ints(n, 0, 1), p.floats(n), p.floats(n), p.out(n)
	p.d.Quantize(q, g, 140)
	p.d.QuantizeStochastic(q, g, 140, 1)
	p.d.Zero(v)
	p.d.AdamW(params, m, v, q, AdamW{Scale: 0x1p-140, LR: 1e-3, Beta1: 0.9, Beta2: 0.999, Eps: 1e-8, C1: 1, C2: 1})
	p.take(q, params, m, v)
}
