package cpu

import "shoal/kernel"

type rope struct {
	*ops
	x, table        []float32
	cols, d, period int
	sign            float32
}

func (o *ops) RoPE(x, table kernel.Buffer, rows, heads, d, period int, inverse bool) {
	a := rope{o, f32(x), f32(table), heads * d, d, period, 1}
	if inverse {
		a.sign = -1
	}
	run(o, &o.args.rope, a, rows, grainLight/a.cols)
}

func (a *rope) Do(_, lo, hi int) {
	for r := lo; r < hi; r++ {
		a.loops.rope(a.x[r*a.cols:][:a.cols], a.table[r%a.period*a.d:][:a.d], a.sign)
	}
}
