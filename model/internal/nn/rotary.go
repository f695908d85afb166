package nn

import (
	"slices"
	"sync"

	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// Rotary is a rotary position embedding (Su et al. 2021, arXiv 2104.09864). All blocks of a model share one.
type Rotary struct {
	freqs   []float32
	idle    int     // pairs of a head, after the others, that are not rotated
	gain    float32 // multiplies the rotated pairs
	context int
	start   func() []float32 // the table of the first context positions, which is all that training needs
}

// NewRotary returns the embedding for samples of up to context tokens. A head has a pair of values for each frequency,
// which are rotated and multiplied by gain, and may have more pairs that stay as they are.
func NewRotary(freqs []float32, headDim, context int, gain float32) *Rotary {
	r := &Rotary{freqs: freqs, idle: headDim/2 - len(freqs), gain: gain, context: context}
	r.start = sync.OnceValue(func() []float32 { return r.compute(0, context) })
	return r
}

func (r *Rotary) dim() int { return 2 * (len(r.freqs) + r.idle) }

func (r *Rotary) compute(first, n int) []float32 {
	table := make([]float32, n*r.dim())
	ref.RoPETable(table, append(slices.Clone(r.freqs), make([]float32, r.idle)...), first)
	for i := range table {
		if i%(r.dim()/2) < len(r.freqs) {
			table[i] *= r.gain
		}
	}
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
