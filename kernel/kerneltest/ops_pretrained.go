package kerneltest

import (
	"fmt"
	"math/rand/v2"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// Calls of the ops that only pretrained architectures use.

func activationCalls(r *rand.Rand) (calls []call) {
	add := func(x []float32, kind valueKind) {
		n := len(x)
		up, dy := floats(r, kind, n), floats(r, kind, n)
		for _, c := range []call{
			{"GELUErf", []any{out(n), x}, func(o kernel.Ops, b []kernel.Buffer) { o.GELUErf(b[0], b[1]) }},
			{"GELUErf y=x", []any{x}, func(o kernel.Ops, b []kernel.Buffer) { o.GELUErf(b[0], b[0]) }},
			{"GELUErfBackward", []any{out(n), x, dy},
				func(o kernel.Ops, b []kernel.Buffer) { o.GELUErfBackward(b[0], b[1], b[2]) }},
			{"GELUErfBackward dx=dy", []any{dy, x},
				func(o kernel.Ops, b []kernel.Buffer) { o.GELUErfBackward(b[0], b[1], b[0]) }},
			{"Mul", []any{out(n), x, up}, func(o kernel.Ops, b []kernel.Buffer) { o.Mul(b[0], b[1], b[2]) }},
			{"Mul y=b", []any{x, up}, func(o kernel.Ops, b []kernel.Buffer) { o.Mul(b[1], b[0], b[1]) }},
			{"Scale", []any{out(n), x}, func(o kernel.Ops, b []kernel.Buffer) { o.Scale(b[0], b[1], 0.22) }},
			{"Scale y=x", []any{x}, func(o kernel.Ops, b []kernel.Buffer) { o.Scale(b[0], b[0], -12) }},
			{"SwiGLU", []any{out(n), x, up}, func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLU(b[0], b[1], b[2]) }},
			{"SwiGLU y=gate", []any{x, up}, func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLU(b[0], b[0], b[1]) }},
			{"SwiGLU y=up", []any{x, up}, func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLU(b[1], b[0], b[1]) }},
			{"SwiGLUBackward", []any{out(n), out(n), x, up, dy},
				func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLUBackward(b[0], b[1], b[2], b[3], b[4]) }},
			{"SwiGLUBackward dgate=dy", []any{dy, out(n), x, up},
				func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLUBackward(b[0], b[1], b[2], b[3], b[0]) }},
			{"SwiGLUBackward dup=dy", []any{out(n), dy, x, up},
				func(o kernel.Ops, b []kernel.Buffer) { o.SwiGLUBackward(b[0], b[1], b[2], b[3], b[1]) }},
		} {
			calls = append(calls, call{fmt.Sprintf("%s n=%d %v", c.name, n, kind), c.data, c.run})
		}
	}
	for _, n := range odd {
		add(floats(r, special, n), special)
	}
	add(floats(r, wide, 1016), wide)
	add(floats(r, special, 1019), special)
	sweep := make([]float32, 9001) // through the ranges where the exponentials overflow or are subnormal
	for i := range sweep {
		sweep[i] = float32(i-len(sweep)/2) / 41
	}
	add(sweep, plain)
	return calls
}

func rmsNormCalls(r *rand.Rand) (calls []call) {
	add := func(rows, cols int, kind valueKind, eps float32) {
		n := rows * cols
		name := func(op string) string { return fmt.Sprintf("%s %dx%d %v", op, rows, cols, kind) }
		x, dy, rstd, gamma := floats(r, kind, n), floats(r, kind, n), positive(r, kind, rows), floats(r, kind, cols)
		calls = append(calls,
			call{name("RMSNorm"), []any{out(n), out(rows), x, gamma},
				func(o kernel.Ops, b []kernel.Buffer) { o.RMSNorm(b[0], b[1], b[2], b[3], rows, cols, eps) }},
			call{name("RMSNormBackward"), []any{out(n), out(cols), dy, x, rstd, gamma},
				func(o kernel.Ops, b []kernel.Buffer) {
					o.RMSNormBackward(b[0], b[1], b[2], b[3], b[4], b[5], rows, cols)
				}},
			call{name("RMSNormBackward dx=dy"), []any{dy, out(cols), x, rstd, gamma},
				func(o kernel.Ops, b []kernel.Buffer) {
					o.RMSNormBackward(b[0], b[1], b[0], b[2], b[3], b[4], rows, cols)
				}})
	}
	for _, s := range [][2]int{{0, 5}, {5, 0}, {1, 1}, {70, 3}, {5, 8}, {3, 15}, {9, 16}, {3, 17}, {9, 43}, {13, 64}} {
		add(s[0], s[1], plain, 1e-6)
		add(s[0], s[1], wide, 0)
		add(s[0], s[1], special, 0.25)
	}
	add(131, 576, plain, 1e-5)
	return calls
}

func ropeCalls(r *rand.Rand) (calls []call) {
	add := func(rows, heads, d, period int, kind valueKind) {
		data := []any{floats(r, kind, rows*heads*d), floats(r, kind, period*d)}
		for _, inverse := range []bool{false, true} {
			name := fmt.Sprintf("RoPE %dx%dx%d by %d inverse=%v %v", rows, heads, d, period, inverse, kind)
			calls = append(calls, call{name, data,
				func(o kernel.Ops, b []kernel.Buffer) { o.RoPE(b[0], b[1], rows, heads, d, period, inverse) }})
		}
	}
	for _, s := range [][4]int{{0, 2, 4, 1}, {3, 0, 4, 1}, {3, 2, 0, 1}, {1, 1, 2, 1}, {7, 3, 6, 3}, {5, 2, 16, 9},
		{6, 2, 30, 3}, {4, 3, 34, 4}, {3, 2, 80, 2}, {2, 1, 128, 2}} {
		for kind := plain; kind <= special; kind++ {
			add(s[0], s[1], s[2], s[3], kind)
		}
	}
	add(131, 9, 64, 97, plain)
	return calls
}

func groupedCalls(r *rand.Rand) (calls []call) {
	for _, v := range [][6]int{ // B, T, Past, H, KV, D
		{0, 5, 0, 2, 1, 4}, {1, 0, 0, 2, 2, 4}, {1, 0, 3, 2, 1, 4}, {1, 1, 0, 1, 1, 1}, {2, 1, 0, 3, 1, 5},
		{2, 17, 0, 4, 2, 7}, {1, 5, 0, 9, 3, 64}, {1, 7, 0, 2, 1, 128}, {2, 66, 0, 4, 2, 2}, {1, 65, 0, 4, 2, 3},
		{1, 130, 0, 2, 1, 3}, {1, 1, 97, 6, 2, 64}, {2, 1, 17, 10, 2, 5}, {2, 5, 62, 4, 2, 7}, {1, 70, 3, 2, 1, 3},
	} {
		for _, causal := range []bool{false, true} {
			s := kernel.GroupedShape{B: v[0], T: v[1], Past: v[2], H: v[3], KV: v[4], D: v[5], Causal: causal}
			calls = append(calls, groupedPasses(r, s, plain)...)
			if causal && s.T < 64 {
				calls = append(calls, groupedPasses(r, s, wide)...)
				calls = append(calls, groupedPasses(r, s, special)...)
			}
		}
	}
	return append(calls, windowCalls(r)...)
}

// windowCalls have windows that end within a group of rows, at its edges, and several groups back.
func windowCalls(r *rand.Rand) (calls []call) {
	for _, v := range [][3]int{ // T, Past, Window
		{9, 0, 1}, {21, 0, 18}, {9, 0, 9}, {1, 150, 20}, {5, 127, 64}, {70, 61, 3}, {130, 0, 1}, {130, 0, 64},
		{130, 0, 65}, {200, 0, 66},
	} {
		s := kernel.GroupedShape{B: 1, T: v[0], Past: v[1], H: 2, KV: 1, D: 2, Causal: true, Window: v[2]}
		if calls = append(calls, groupedPasses(r, s, plain)...); s.T < 64 || s.Window == 1 {
			calls = append(calls, groupedPasses(r, s, special)...)
		}
	}
	return calls
}

// groupedPasses returns a forward call, and a backward call if s allows one.
func groupedPasses(r *rand.Rand, s kernel.GroupedShape, kind valueKind) []call {
	n, kv, stats := s.B*s.T*s.H*s.D, s.B*(s.Past+s.T)*s.KV*s.D, s.B*s.H*s.T*2
	x := func(n int) []float32 { return floats(r, kind, n) }
	calls := []call{groupedForward(s, kind, x(n), x(kv), x(kv))}
	if s.Past == 0 {
		calls = append(calls, groupedBackward(s, kind, x(n), x(n), x(n), x(kv), x(kv), positive(r, kind, stats)))
	}
	return calls
}

func groupedForward(s kernel.GroupedShape, kind fmt.Stringer, q, k, v []float32) call {
	return call{fmt.Sprintf("GroupedAttention %+v %v", s, kind), []any{out(len(q)), out(s.B * s.H * s.T * 2), q, k, v},
		func(o kernel.Ops, b []kernel.Buffer) { o.GroupedAttention(b[0], b[1], b[2], b[3], b[4], s) }}
}

func groupedBackward(s kernel.GroupedShape, kind fmt.Stringer, dy, y, q, k, v, stats []float32) call {
	return call{fmt.Sprintf("GroupedAttentionBackward %+v %v", s, kind),
		[]any{out(len(q)), out(len(k)), out(len(v)), dy, y, q, k, v, stats},
		func(o kernel.Ops, b []kernel.Buffer) {
			o.GroupedAttentionBackward(b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7], b[8], s)
		}}
}

func dequantizeCalls(r *rand.Rand) (calls []call) {
	for _, blocks := range []int{0, 1, 2, 7, 1100} {
		for kind := plain; kind <= special; kind++ {
			n := blocks * kernel.ScaleBlock
			calls = append(calls, call{fmt.Sprintf("Dequantize n=%d %v", n, kind),
				[]any{out(n), words(r, n/8), floats(r, kind, 16), floats(r, kind, blocks)},
				func(o kernel.Ops, b []kernel.Buffer) { o.Dequantize(b[0], b[1], b[2], b[3]) }})
		}
	}
	return calls
}

// compactCalls multiplies by compact weights, in shapes that fill whole blocks and in others.
func compactCalls(r *rand.Rand) (calls []call) {
	shapes := [][3]int{{1, 192, 128}, {1, 37, 192}, {1, 91, 150}, {2, 64, 64}, {9, 128, 448}, {35, 131, 64},
		{250, 128, 64}, {5, 1152, 64}, {3, 70, 530}, {3, 600, 7}, {4, 16, 0}, {0, 64, 64}}
	for i, s := range shapes {
		for _, t := range []kernel.Trans{kernel.NN, kernel.NT} {
			m, n, k, kind := s[0], s[1], s[2], plain
			if i%4 == 3 {
				kind = special
			}
			half := make([]uint16, k*n)
			for i, v := range floats(r, kind, k*n) {
				half[i] = ref.ToBF16(v)
			}
			coded := words(r, kernel.CodedLen(k*n))
			w := kernel.ViewCompact(kernel.I32, kernel.Bytes(coded))
			copy(w.Levels, floats(r, plain, len(w.Levels)))
			copy(w.Scales, floats(r, kind, len(w.Scales)))
			for _, b := range []any{half, coded} {
				for old, c := range []any{out(m * n), floats(r, plain, m*n)} {
					acc := old == 1
					calls = append(calls, call{fmt.Sprintf("MatMul %v %dx%dx%d by %T accumulate=%v", t, m, n, k, b, acc),
						[]any{c, floats(r, plain, m*k), b},
						func(o kernel.Ops, b []kernel.Buffer) { o.MatMul(t, b[0], b[1], b[2], m, n, k, acc) }})
				}
			}
		}
	}
	return calls
}
