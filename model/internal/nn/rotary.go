package nn

import (
	"sync"

	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// Rotary is a rotary position embedding (Su et al. 2021, arXiv 2104.09864). All blocks of a model share one.
type Rotary struct {
	freqs   []float32
	context int
	start   func() []float32 // the table of the first context positions, which is all that training needs
}

// NewRotary returns the embedding for samples of up to context tokens. A head has two values per frequency.
func NewRotary(freqs []float32, context int) *Rotary {
	r := &Rotary{freqs: freqs, context: context}
	r.start = sync.OnceValue(func() []float32 { return r.compute(0, context) })
	return r
}

func (r *Rotary) dim() int { return 2 * len(r.freqs) }

func (r *Rotary) compute(first, n int) []float32 {
	table := make([]float32, n*r.dim())
	ref.RoPETable(table, r.freqs, first)
	return table
}

// table returns the cosines and sines of n positions.
func (r *Rotary) table(first, n int) []float32 {
	if first+n > r.context {
		return r.compute(first, n)
	}
	return r.start()[first*r.dim():][:n*r.dim()]
}

// rotate rotates the heads of q and k in place, according to each token's position in its sample. The inverse rotation
// serves as the backward pass.
func (l Attention) rotate(c *model.Ctx, q, k kernel.Buffer, inverse bool) {
	if l.Rotary == nil {
		return
	}
	d, rows, longest := l.HeadDim, q.Len/l.qWidth(), 0
	EachSpan(c, rows, func(s Span) { longest = max(longest, s.T) })
	table := c.Constant(l.Rotary.table(c.Past, longest))
	EachSpan(c, rows, func(s Span) {
		c.RoPE(s.Of(q, l.qWidth()), table.Slice(0, s.T*d), s.B*s.T, l.Heads, d, s.T, inverse)
		c.RoPE(s.Of(k, l.kvWidth()), table.Slice(0, s.T*d), s.B*s.T, l.KVHeads, d, s.T, inverse)
	})
}
