package compute

import (
	"slices"
	"time"

	"shoal/kernel"
	"shoal/kernel/kernelbench"
	"shoal/scripts/internal/match"
)

// opMatch compares an op of package kernel with the same op in other libraries.
type opMatch struct {
	match.Match
	op    kernelbench.Op
	small bool // a product with 64 rows
}

func newOpMatch(o kernelbench.Op) *opMatch {
	return &opMatch{Match: match.Match{Name: o.Name, Shape: o.Shape}, op: o}
}

// productShapes lists m, n, k and the batch count of each product. The first row is typical of a larger model's layers,
// the second of attention with heads of 64, in groups of 64 rows.
var productShapes = []struct{ m, n, k, count int }{
	{512, 512, 512, 1}, {512, 384, 1536, 1},
	{64, 64, 64, 16}, {64, 256, 64, 8}, {64, 64, 256, 8},
}

func products() (list []*opMatch) {
	for _, s := range productShapes {
		for _, t := range []kernel.Trans{kernel.NN, kernel.NT, kernel.TN} {
			m := newOpMatch(kernelbench.Products(t, s.m, s.n, s.k, s.count))
			m.small = s.m == 64
			list = append(list, m)
		}
	}
	return list
}

// untargeted lists the ops without a target. Attention is mostly products and softmax, which have their own.
var untargeted = []string{"Attention", "AttentionBackward"}

func ops() (list []*opMatch) {
	for _, o := range kernelbench.Ops() {
		if slices.Contains(match.Ops, o.Name) {
			list = append(list, newOpMatch(o))
		}
	}
	return list
}

// prepare sets up both sides.
func (m *opMatch) prepare(b *kernelbench.Bench, t match.Torch) (err error) {
	m.Ours = &match.Side{Name: "shoal", Turn: func(d time.Duration) (float64, error) { return b.Seconds(m.op, d) }}
	_, m.Theirs, err = t.Make(match.Request{Ask: "op", Op: m.Name, Shape: m.Shape})
	return err
}
