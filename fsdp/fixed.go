package fsdp

import (
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// Gradients are quantized and summed as integers, because an integer sum, unlike a float sum, does not depend on order.
// Tensor t has an exponent E_t with |g| <= 2^E_t, and a microbatch's gradient becomes round(g * 2^(F-E_t)).
//
// F is the number of fraction bits. In fixed32, it is chosen so that the sum of all microbatches fits in 31 bits even
// if gradients grow 16-fold. In fixed16, it is chosen so that each summand fits in 16 bits after such growth, which
// halves the traffic. At that precision, rounding to nearest would always lose small gradients, so fixed16 rounds
// stochastically, which preserves their mean.

// Special exponent values.
const (
	expZero      = -1 << 14 // no nonzero gradient was ever seen
	expNotFinite = 1 << 14  // NaN or infinity
)

// zeroExponents returns the exponents of n tensors that have had no gradient yet.
func zeroExponents(n int) []int16 {
	exps := make([]int16, n)
	for t := range exps {
		exps[t] = expZero
	}
	return exps
}

// headroom is how far a gradient may exceed its exponent, as a power of two, before the step must be retried.
const headroom = 4

// fixed implements the formats that sum integers.
type fixed struct {
	fraction int  // F
	random   bool // round stochastically, not to nearest
	seed     uint64
	first    int // added to the numbers of microbatches; see Hyper.Island
}

var _ format = (*fixed)(nil)

func (f *fixed) dtype() kernel.DType { return kernel.I32 }

// collect quantizes the gradient g and adds it to sum.
func (f *fixed) collect(dev kernel.Device, sum, g kernel.Buffer, s summand) {
	switch {
	case s.exp == expZero: // the range is unknown; if g is not zero, the step will be retried
	case f.random:
		s.microbatch += f.first
		dev.QuantizeStochastic(sum, g, f.fraction-int(s.exp), roundingKey(f.seed, s))
	default:
		dev.Quantize(sum, g, f.fraction-int(s.exp))
	}
}

// roundingKey returns the key of the random numbers that round one gradient.
func roundingKey(seed uint64, s summand) uint64 {
	key := ref.Hash64(seed, "rounding of ", s.tensor)
	for _, part := range []int{s.step, s.microbatch, s.stage} {
		key = ref.Counter(key, uint64(part))
	}
	return ref.Skip(key, uint64(s.off))
}

func (f *fixed) encode(kernel.Device, kernel.Buffer) {}

func (f *fixed) alone(e *Engine, u *unit) kernel.Buffer {
	if e.cfg.Offload {
		return kernel.Buffer{} // the sum is not on the device that computes
	}
	return e.shared(u.own.acc)
}

func (f *fixed) addHere(e *Engine, u *unit, sum kernel.Buffer) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	own := e.shared(u.own.acc)
	if own.None() {
		return false
	}
	defer e.dev.Free(own)
	at := 0
	for _, r := range u.own.runs {
		if r.off < u.Trained {
			e.dev.AddI32(own.Slice(at, r.n), sum.Slice(r.off, r.n))
			at += r.n
		}
	}
	return true
}

func (f *fixed) add(_ *unit, own []int32, _, offset int, data []byte) {
	addInto(own[offset:offset+len(data)/4], data)
}

func (f *fixed) finish(*unit, []int32) {}

func (f *fixed) forget(*unit) {}

func (f *fixed) measure(e *Engine, report *ready, parts []part) {
	squares := e.dev.Alloc(kernel.GradientWork, kernel.I32, 4*len(parts))
	for i, p := range parts {
		q := e.onDevice(p.sum)
		e.dev.SumSquares(squares.Slice(4*i, 4), q)
		e.dev.Free(q)
	}
	words := make([]int32, squares.Len)
	if e.dev.Download(kernel.Bytes(words), squares) == nil {
		for i, p := range parts {
			report.Squares[p.tensor] = report.Squares[p.tensor].add(u128Of([4]int32(words[4*i:])))
		}
	}
	e.dev.Free(squares)
}

// outgrown reports whether a gradient exceeded the headroom, or was the first nonzero one of its tensor.
func (f *fixed) outgrown(exps, seen []int16) bool {
	for t, e := range seen {
		if e != expZero && (exps[t] == expZero || e > exps[t]+headroom) {
			return true
		}
	}
	return false
}

func (f *fixed) norm(sum *ready, exps []int16) *big.Float {
	return gradientNorm(sum.Squares, exps, f.fraction, sum.Count)
}

func (f *fixed) factor(o *Outcome, tensor int) float32 {
	if o.Used[tensor] == expZero {
		return 0
	}
	return float32(math.Ldexp(float64(o.Scale), int(o.Used[tensor])-f.fraction))
}

// fractionBits returns the largest F <= top for which the sum fits. m is the number of microbatches in the global
// batch. The last argument is the maximum number of stages that share one tensor.
func fractionBits(top, m, uses int) int { return min(top, 26-bits.Len(uint(m*max(uses, 1)-1))) }

// exponentOf returns the smallest E with x <= 2^E, for x >= 0.
func exponentOf(x float32) int16 {
	if math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) {
		return expNotFinite
	}
	if x == 0 {
		return expZero
	}
	frac, exp := math.Frexp(float64(x)) // x = frac * 2^exp, frac in [0.5, 1)
	if frac == 0.5 {
		exp--
	}
	return int16(exp)
}

// u128 is an unsigned 128-bit integer.
type u128 struct {
	_      struct{} `cbor:",toarray"` // a Ready has one for each tensor, and everybody waits while the leader reads it
	Hi, Lo uint64
}

func (a u128) add(b u128) u128 {
	lo, carry := bits.Add64(a.Lo, b.Lo, 0)
	hi, _ := bits.Add64(a.Hi, b.Hi, carry)
	return u128{Hi: hi, Lo: lo}
}

// u128Of decodes the four words that SumSquares writes, lowest first.
func u128Of(words [4]int32) u128 {
	two := func(lo, hi int32) uint64 { return uint64(uint32(hi))<<32 | uint64(uint32(lo)) }
	return u128{Hi: two(words[2], words[3]), Lo: two(words[0], words[1])}
}

// addInto adds little-endian int32 data to acc.
func addInto(acc []int32, data []byte) {
	for ; len(acc) >= 4 && len(data) >= 16; acc, data = acc[4:], data[16:] {
		x, y := binary.LittleEndian.Uint64(data), binary.LittleEndian.Uint64(data[8:])
		acc[0] += int32(x)
		acc[1] += int32(x >> 32)
		acc[2] += int32(y)
		acc[3] += int32(y >> 32)
	}
	for i := range acc {
		acc[i] += int32(binary.LittleEndian.Uint32(data[4*i:]))
	}
}

// gradientNorm returns the Euclidean norm of the mean gradient: sqrt(sum over tensors of squares[t] * 2^(2(exps[t]-f)))
// / count. The sum is exact; the result is rounded to 128 bits.
func gradientNorm(squares []u128, exps []int16, f int, count int64) *big.Float {
	var sum, square, low big.Int
	base := math.MaxInt
	for t, e := range exps {
		if e != expZero && squares[t] != (u128{}) {
			base = min(base, 2*(int(e)-f))
		}
	}
	for t, e := range exps {
		if e != expZero && squares[t] != (u128{}) {
			square.Lsh(square.SetUint64(squares[t].Hi), 64)
			square.Or(&square, low.SetUint64(squares[t].Lo))
			sum.Add(&sum, square.Lsh(&square, uint(2*(int(e)-f)-base)))
		}
	}
	norm := new(big.Float).SetPrec(128)
	if sum.Sign() == 0 || count == 0 {
		return norm
	}
	x := new(big.Float).SetPrec(uint(max(128, sum.BitLen()))).SetInt(&sum)
	norm.Sqrt(x)
	norm.SetMantExp(norm, base/2)
	return norm.Quo(norm, new(big.Float).SetInt64(count))
}

// lossBits is the number of fraction bits with which losses are summed.
const lossBits = 24

// fixedLoss turns one microbatch's sum of losses into an integer; ok is false if it is not finite or absurdly large.
func fixedLoss(x float32) (q int64, ok bool) {
	v := math.RoundToEven(math.Ldexp(float64(x), lossBits))
	if !(math.Abs(v) < 1<<62) {
		return 0, false
	}
	return int64(v), true
}
