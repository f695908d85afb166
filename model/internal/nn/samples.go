package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Span is a run of B samples of T tokens each, which one op can handle together.
type Span struct {
	B, T  int
	First int // row of the first token
}

// Of returns the span's rows of x, which has cols values per token.
func (s Span) Of(x kernel.Buffer, cols int) kernel.Buffer { return x.Slice(s.First*cols, s.B*s.T*cols) }

// EachSpan calls f for each run of equally long samples. rows is the number of tokens in the microbatch.
func EachSpan(c *model.Ctx, rows int, f func(Span)) {
	if len(c.Lengths) == 0 {
		f(Span{B: c.N, T: rows / max(1, c.N)})
		return
	}
	var s Span
	for i, n := range c.Lengths {
		s.B, s.T = s.B+1, int(n)
		if i+1 == len(c.Lengths) || c.Lengths[i+1] != n {
			f(s)
			s = Span{First: s.First + s.B*s.T}
		}
	}
}
