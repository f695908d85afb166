package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Fused describes a linear layer whose rows hold the outputs of several, as in Phi-3. It stays one matrix, because an
// adapter and 4-bit codes cover all of it. So its output is rearranged, as if the layers were separate.
type Fused struct {
	starts []int // of each part's columns, and the end of the last
	piece  int   // columns that move together
	source []int // for each piece of a row of the parts, the piece of the layer's row that it comes from
}

// NewFused returns parts of these widths. column maps each of their columns to one of the layer's; nil keeps the order.
func NewFused(column func(int) int, widths ...int) *Fused {
	f := &Fused{starts: []int{0}}
	for i, w := range widths {
		f.starts, f.piece = append(f.starts, f.starts[i]+w), gcd(f.piece, w)
	}
	if column == nil {
		column = func(i int) int { return i }
	}
	width := f.starts[len(widths)]
	for i := 1; i < width; i++ {
		if column(i) != column(i-1)+1 {
			f.piece = gcd(gcd(f.piece, i), column(i))
		}
	}
	for i := 0; i < width; i += f.piece {
		f.source = append(f.source, column(i)/f.piece)
	}
	return f
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// move fills dst, the parts one after another, from src, the layer's output. With back, the two change roles.
func (f *Fused) move(c *model.Ctx, dst, src kernel.Buffer, back bool) {
	from, at := make([]int32, max(0, src.Len)/f.piece), 0
	for part := range f.starts[1:] {
		for row := 0; row < len(from); row += len(f.source) {
			for _, piece := range f.source[f.starts[part]/f.piece : f.starts[part+1]/f.piece] {
				if back {
					from[row+piece] = int32(at)
				} else {
					from[at] = int32(row + piece)
				}
				at++
			}
		}
	}
	c.Embedding(dst, src, c.Indices(from), len(from), f.piece)
}
