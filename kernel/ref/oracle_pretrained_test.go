package ref_test

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/cmplx"
	"math/rand/v2"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"

	"shoal/kernel"
	"shoal/kernel/ref"
)

func TestActivations(t *testing.T) {
	silu := func(x float64) float64 { return x / (1 + math.Exp(-x)) }
	for _, c := range []struct {
		name         string
		exact        func(float64) float64
		value, slope func(float32) float32
	}{
		{"GELUErf", func(x float64) float64 { return x * math.Erfc(-x/math.Sqrt2) / 2 },
			ref.GELUErf, func(x float32) float32 { return ref.GELUErfBackward(x, 2) / 2 }},
		{"SwiGLU and dgate", silu, func(x float32) float32 { return ref.SwiGLU(x, 0.5) * 2 },
			func(x float32) float32 { dgate, _ := ref.SwiGLUBackward(x, 2, 4); return dgate / 8 }},
		{"dup", silu, func(x float32) float32 { _, dup := ref.SwiGLUBackward(x, 3, 0.5); return dup * 2 }, nil},
	} {
		for x := float32(-110); x < 110; x += 0.003 {
			want, slope := c.exact(float64(x)), (c.exact(float64(x)+1e-5)-c.exact(float64(x)-1e-5))/2e-5
			if got := float64(c.value(x)); !(math.Abs(got-want) <= 1e-6*(math.Abs(want)+1e-6)) {
				t.Fatalf("%s at %v: %v, want %v", c.name, x, got, want)
			}
			if c.slope != nil && !(math.Abs(float64(c.slope(x))-slope) <= 2e-6) {
				t.Fatalf("%s at %v: slope %v, want %v", c.name, x, c.slope(x), slope)
			}
		}
		for _, x := range []float32{200, 1e10, math.MaxFloat32} {
			if c.value(x) != x || c.value(-x) != 0 || c.slope != nil && (c.slope(x) != 1 || c.slope(-x) != 0) {
				t.Errorf("%s differs from ReLU at +-%v", c.name, x)
			}
		}
	}
}

func TestRMSNorm(t *testing.T) {
	const rows, cols, eps = 5, 37, 0.125
	norm := func(x, gamma []float64) (y []float64) {
		for row := range slices.Chunk(x, cols) {
			rms := math.Sqrt(floats.Dot(row, row)/cols + eps)
			for i, v := range row {
				y = append(y, v/rms*gamma[i])
			}
		}
		return y
	}
	r := rand.New(rand.NewPCG(7, 7))
	x, gamma, dy := normal(r, rows*cols), normal(r, cols), normal(r, rows*cols)
	y, rstd, dx, dgamma := narrow(x), make([]float32, rows), narrow(dy), narrow(gamma)
	ref.RMSNorm(y, rstd, narrow(x), narrow(gamma), rows, cols, eps)
	near(t, "y", y, norm(x, gamma), 1e-6)
	ref.RMSNormBackward(dx, dgamma, dx, narrow(x), rstd, narrow(gamma), rows, cols)
	near(t, "dx", dx, gradient(func(x []float64) []float64 { return norm(x, gamma) }, x, dy), 1e-6)
	near(t, "dgamma", dgamma, gradient(func(g []float64) []float64 { return norm(x, g) }, gamma, dy), 1e-6)
}

func TestRoPE(t *testing.T) {
	const rows, heads, d, period, first, theta = 7, 2, 12, 4, 3, 1e4
	rotate := func(x []float64) []float64 {
		y := slices.Clone(x)
		for h := range rows * heads {
			for i := range d / 2 {
				angle := float64(first+h/heads%period) * math.Pow(theta, -2*float64(i)/d)
				z := complex(x[h*d+i], x[h*d+d/2+i]) * cmplx.Rect(1, angle)
				y[h*d+i], y[h*d+d/2+i] = real(z), imag(z)
			}
		}
		return y
	}
	r := rand.New(rand.NewPCG(8, 8))
	x, dy, table := normal(r, rows*heads*d), normal(r, rows*heads*d), make([]float32, period*d)
	ref.RoPETable(table, ref.RoPEFrequencies(d, theta), first)
	y, dx := narrow(x), narrow(dy)
	ref.RoPE(y, table, rows, heads, d, period, false)
	near(t, "y", y, rotate(x), 1e-6)
	ref.RoPE(dx, table, rows, heads, d, period, true)
	near(t, "dx", dx, gradient(rotate, x, dy), 1e-6)
}

// The table is made on the host, so the kernel fingerprint doesn't cover it. This test pins its bits.
func TestRoPETableIsPinned(t *testing.T) {
	h := sha256.New()
	for _, d := range []int{2, 64, 80, 128} {
		for _, theta := range []float64{1e4, 1e5, 5e5, 1e6} {
			freqs, row, want := ref.RoPEFrequencies(d, theta), make([]float32, d), make([]float64, d)
			for _, position := range []int{0, 1, 97, 8191, 131071, 1 << 24} {
				for i := range d / 2 {
					f := 1 / float32(math.Pow(theta, float64(float32(2*i)/float32(d))))
					want[d/2+i], want[i] = math.Sincos(float64(float32(position) * f))
				}
				ref.RoPETable(row, freqs, position)
				near(t, fmt.Sprintf("d %d, theta %g, position %d", d, theta, position), row, want, 6e-8)
				h.Write(kernel.Bytes(row))
			}
		}
	}
	if got, want := fmt.Sprintf("%.8x", h.Sum(nil)), "042ee5b2271b26fe"; got != want {
		t.Errorf("the tables have the hash %s, want %s", got, want)
	}
}

// grouped64 gives each query head a copy of its keys and values, and computes plain attention.
func grouped64(q, k, v []float64, s kernel.GroupedShape) []float64 {
	var qkv []float64
	for row := range s.B * s.T {
		qkv = append(qkv, q[row*s.H*s.D:][:s.H*s.D]...)
		for _, x := range [][]float64{k, v} {
			for head := range slices.Chunk(x[row*s.KV*s.D:][:s.KV*s.D], s.D) {
				qkv = append(qkv, slices.Repeat(head, s.H/s.KV)...)
			}
		}
	}
	return attention64(qkv, kernel.AttentionShape{B: s.B, T: s.T, H: s.H, D: s.D, Causal: s.Causal})
}

func TestGroupedAttention(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 9))
	for _, s := range []kernel.GroupedShape{
		{B: 2, T: 5, H: 6, KV: 2, D: 3}, {B: 1, T: 66, H: 2, KV: 1, D: 2, Causal: true},
	} {
		n, kv := s.B*s.T*s.H*s.D, s.B*s.T*s.KV*s.D
		q, k, v, dy := normal(r, n), normal(r, kv), normal(r, kv), normal(r, n)
		y, stats, dq, dk, dv := narrow(q), make([]float32, n/s.D*2), narrow(q), narrow(k), narrow(v)
		ref.GroupedAttention(y, stats, narrow(q), narrow(k), narrow(v), s)
		near(t, "y", y, grouped64(q, k, v, s), 1e-5)
		ref.GroupedAttentionBackward(dq, dk, dv, narrow(dy), y, narrow(q), narrow(k), narrow(v), stats, s)
		near(t, "dq", dq, gradient(func(q []float64) []float64 { return grouped64(q, k, v, s) }, q, dy), 1e-5)
		near(t, "dk", dk, gradient(func(k []float64) []float64 { return grouped64(q, k, v, s) }, k, dy), 1e-5)
		near(t, "dv", dv, gradient(func(v []float64) []float64 { return grouped64(q, k, v, s) }, v, dy), 1e-5)
	}
}

func TestAttentionWithPastEqualsTheWholeSequence(t *testing.T) {
	const positions, heads, kv, d = 80, 4, 2, 3
	r := rand.New(rand.NewPCG(10, 10))
	q, k, v := narrow(normal(r, positions*heads*d)), narrow(normal(r, positions*kv*d)), narrow(normal(r, positions*kv*d))
	rows := func(past, n int) []float32 {
		y := make([]float32, n*heads*d)
		ref.GroupedAttention(y, make([]float32, heads*n*2), q[past*heads*d:], k, v,
			kernel.GroupedShape{B: 1, T: n, Past: past, H: heads, KV: kv, D: d, Causal: true})
		return y
	}
	if !slices.Equal(slices.Concat(rows(0, 5), rows(5, 1), rows(6, 73), rows(79, 1)), rows(0, positions)) {
		t.Error("attention in pieces differs from attention at once")
	}
}
