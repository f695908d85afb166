package kerneltest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// RunFast tests devices that compute products and attention with bf16 operands and float32 sums, and all other ops
// exactly. The suite closes them.
//
// Rounding to bf16 has a relative error of up to 2^-8, so an element of a product may be off by 2^-7 times the sum of
// its |a||b|. A wrong kernel could hide within that bound. Each call is therefore also made with operands that are
// exact in bf16, which leaves only float32 rounding and the rounding of attention weights. The type near computes the
// bounds.
//
// Repeating a call must give the same bits.
func RunFast(t *testing.T, open func(t *testing.T) kernel.Device) {
	for _, g := range []struct {
		name  string
		calls func(*rand.Rand) []fastCall
	}{{"MatMul", fastMatMulCalls}, {"Attention", fastAttentionCalls}, {"GroupedAttention", fastGroupedCalls}} {
		t.Run(g.name, func(t *testing.T) {
			d := open(t)
			defer func() { _ = d.Close() }()
			for _, c := range g.calls(rand.New(rand.NewPCG(21, 22))) {
				c.check(t, d)
			}
		})
	}
	t.Run("exact", func(t *testing.T) { runOps(t, open, 7, "MatMul", "Attention", "GroupedAttention") })
}

// operandKind says whether the operands are exact in bf16.
type operandKind bool

const (
	held    operandKind = true
	rounded operandKind = false
)

func (k operandKind) String() string {
	return map[operandKind]string{held: "held by bf16", rounded: "rounded"}[k]
}

// operands returns n normally distributed numbers.
func (k operandKind) operands(r *rand.Rand, n int) []float32 {
	x := floats(r, plain, n)
	if k == held {
		for i := range x {
			x[i] = ref.FromBF16(ref.ToBF16(x[i]))
		}
	}
	return x
}

// operand returns x with the error it has when it enters a product.
func (k operandKind) operand(x float32) near {
	if k == held {
		return near{v: float64(x)}
	}
	return near{v: float64(x)}.rounded(bf16Error)
}

// fastCall is a call with its acceptable results. want[i] applies to data[i], and is nil if that must not change.
type fastCall struct {
	call
	want [][]near
}

func (c *fastCall) check(t *testing.T, d kernel.Device) {
	t.Helper()
	got, err := c.on(d, 0x4b)
	if err != nil {
		t.Fatalf("%s: %v", c.name, err)
	}
	again, err := c.on(d, 0x4c)
	if err != nil {
		t.Fatalf("%s, again: %v", c.name, err)
	}
	for i, x := range c.data {
		if at := differ(got[i], again[i]); at >= 0 {
			t.Fatalf("%s: buffer %d, element %d is %s, and when called again %s",
				c.name, i, at-guard, got[i].format(at), again[i].format(at))
		}
		expected := hostData(x, 0x4b)
		for at := range expected.n {
			j := at - guard
			if c.want[i] == nil || j < 0 || j >= len(c.want[i]) {
				if got[i].element(at) != expected.element(at) {
					t.Fatalf("%s: buffer %d, element %d was overwritten", c.name, i, j)
				}
				continue
			}
			w, x := c.want[i][j], float64(math.Float32frombits(got[i].element(at)))
			if !(math.Abs(x-w.v) <= w.e) {
				t.Fatalf("%s: buffer %d, element %d (of %d) is %v, want %v within %v", c.name, i, j, len(c.want[i]), x, w.v, w.e)
			}
		}
	}
}

func fastMatMulCalls(r *rand.Rand) (calls []fastCall) {
	for i, s := range [][3]int{
		{0, 3, 5}, {3, 0, 5}, {3, 5, 0}, {1, 1, 1}, {7, 9, 8}, {64, 16, 33}, {5, 261, 130}, {131, 70, 65}, {3, 10, 1100},
	} {
		for _, t := range []kernel.Trans{kernel.NN, kernel.NT, kernel.TN} {
			accumulate := (i+int(t))%2 == 0
			calls = append(calls, fastMatMul(r, held, t, s[0], s[1], s[2], accumulate))
			if s[0] == 64 {
				calls = append(calls, fastMatMul(r, rounded, t, s[0], s[1], s[2], !accumulate))
			}
		}
	}
	return calls
}

func fastMatMul(r *rand.Rand, kind operandKind, t kernel.Trans, m, n, k int, accumulate bool) fastCall {
	old, a, b := floats(r, plain, m*n), kind.operands(r, m*k), kind.operands(r, k*n)
	var c any = old
	if !accumulate {
		c, old = out(m*n), make([]float32, m*n)
	}
	want := make([]near, m*n)
	for i := range want {
		row, col := i/n, i%n
		product := dot(k, func(l int) near {
			if t == kernel.TN {
				return kind.operand(a[l*m+row])
			}
			return kind.operand(a[row*k+l])
		}, func(l int) near {
			if t == kernel.NT {
				return kind.operand(b[col*k+l])
			}
			return kind.operand(b[l*n+col])
		})
		want[i] = product.plus(near{v: float64(old[i])}).rounded(float32Error)
	}
	return fastCall{
		call{fmt.Sprintf("MatMul %v %dx%dx%d accumulate=%v, %v", t, m, n, k, accumulate, kind), []any{c, a, b},
			func(o kernel.Ops, x []kernel.Buffer) { o.MatMul(t, x[0], x[1], x[2], m, n, k, accumulate) }},
		[][]near{want, nil, nil},
	}
}
