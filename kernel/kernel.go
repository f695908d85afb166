package kernel

import (
	"errors"
	"fmt"
)

// ErrMemory is the error that a device reports when Alloc runs out of memory.
var ErrMemory = errors.New("not enough memory")

// DType is the element type of a buffer.
type DType uint8

const (
	F32  DType = iota // IEEE float32
	BF16              // the upper half of a float32, rounded to nearest even
	I32               // two's complement int32: token ids, labels, fixed-point gradients, packed 4-bit codes
)

// Size returns the number of bytes of one element.
func (t DType) Size() int {
	if t == BF16 {
		return 2
	}
	return 4
}

func (t DType) String() string {
	switch t {
	case F32:
		return "f32"
	case BF16:
		return "bf16"
	case I32:
		return "i32"
	}
	return fmt.Sprintf("DType(%d)", uint8(t))
}

// Memory is a handle to an allocation. Only the device that made it can interpret it.
type Memory interface {
	DType() DType
	Len() int // elements
}

// Buffer is a window on a device's memory: Len elements starting at element Off. The zero Buffer means "none". Slice
// does not copy the data. Only the Buffer that Alloc returned may be passed to Free.
type Buffer struct {
	Mem        Memory
	Off, Len   int
	Generation int // keeps a freed Buffer invalid even after the device reuses Mem
}

// None reports whether b is the zero Buffer.
func (b Buffer) None() bool { return b.Mem == nil }

// Slice returns the window of n elements that starts at element lo of b. A window that does not lie inside b yields a
// Buffer of negative length, which every op refuses.
func (b Buffer) Slice(lo, n int) Buffer {
	if lo < 0 || n < 0 || lo+n > b.Len {
		lo, n = 0, -1
	}
	return Buffer{Mem: b.Mem, Off: b.Off + lo, Len: n, Generation: b.Generation}
}

// Trans says which operand of a product is stored transposed.
type Trans uint8

const (
	NN Trans = iota // C (m,n) = A (m,k) * B (k,n)
	NT              // C (m,n) = A (m,k) * B (n,k)^T
	TN              // C (m,n) = A (k,m)^T * B (k,n)
)

func (t Trans) String() string { return [...]string{"NN", "NT", "TN"}[t] }

// LayerNormEps is what LayerNorm adds to a row's variance before the square root.
const LayerNormEps = 1e-5

// ScaleBlock is the number of elements that share a scale in Dequantize.
const ScaleBlock = 64

// AttentionShape is the shape of an attention op: B sequences of T positions, H heads of D elements; C = H*D. If
// Causal, row t attends to positions 0..t; otherwise it attends to all.
type AttentionShape struct {
	B, T, H, D int
	Causal     bool
}

// Grouped returns the same shape for GroupedAttention.
func (s AttentionShape) Grouped() GroupedShape {
	return GroupedShape{B: s.B, T: s.T, H: s.H, KV: s.H, D: s.D, Causal: s.Causal}
}

// GroupedShape is the shape of grouped-query attention (Ainslie et al. 2023, arXiv 2305.13245). Each of B sequences has
// T rows of H query heads, and Past+T positions of KV key and value heads. A head has D elements. KV divides H, and
// query head h uses key and value head h/(H/KV). Past counts the positions before the first row, as a KV cache holds
// them. If Causal, row t attends to positions 0..Past+t; otherwise it attends to all.
type GroupedShape struct {
	B, T, Past, H, KV, D int
	Causal               bool
	Window               int // if not 0, a causal row attends only to the last Window of its positions
}

// AdamW holds the scalars of one update (Loshchilov and Hutter 2019, arXiv 1711.05101). They are the same on every
// peer because the run's log carries them.
type AdamW struct {
	Scale        float32 // turns the summed gradient into the clipped mean gradient
	LR           float32 // learning rate of this step
	Decay        float32 // LR * weight decay; 0 for norms and biases
	Beta1, Beta2 float32
	Eps          float32
	C1, C2       float32 // bias corrections 1/(1-Beta1^t), 1/(1-Beta2^t)
}

// Device runs ops. Its memory need not be in Go's heap. Ops take Buffers and run in call order, possibly after the call
// returns; only Upload, Download and Sync involve the host. One goroutine at a time may call a Device.
//
// Every matrix is row-major and dense, and comments give shapes as (rows, cols). kernel/ref defines each op's result
// bit for bit. Outputs must not overlap inputs unless the op allows it. An op computes nothing if a Buffer has the
// wrong type or length, or a nil Memory. From then on, Sync and Download return the first such error.
type Device interface {
	// Name returns the backend and its code path, as in "cpu/avx512".
	Name() string
	// Alloc returns a buffer of n elements with undefined contents, accounted under c. n may be 0. A failed
	// allocation is reported by Sync.
	Alloc(c Class, t DType, n int) Buffer
	// Free gives b back; freeing the zero Buffer does nothing. b must come from Alloc or Share, not from Slice.
	Free(b Buffer)
	// Trim releases freed memory that is cached for reuse. Call it when future Allocs will need different lengths.
	Trim()
	// Share wraps x, little-endian elements in host memory, as a buffer without copying. The meter doesn't count it. x
	// must be aligned for its element type, and nothing else may write to it until Free. A device that can't compute in
	// Go's memory returns the zero Buffer.
	Share(t DType, x []byte) Buffer
	// Upload copies little-endian elements from the host. len(src) must be dst's size in bytes. src may be reused as
	// soon as Upload returns.
	Upload(dst Buffer, src []byte)
	// Download waits for the ops before it and copies src to the host, little-endian.
	Download(dst []byte, src Buffer) error
	// Sync waits for all ops and returns the first error of any of them.
	Sync() error
	// Meter counts the live and peak bytes of this device by class.
	Meter() *Meter
	// Cancel turns all later ops into no-ops, and makes Sync and Download return err (or an earlier fault). A long
	// computation thus stops after the current op. Unlike the other methods, Cancel may be called from any goroutine at
	// any time.
	Cancel(err error)
	// Close frees everything. It may be called twice.
	Close() error

	Ops
}

// Parallel is a Device that can do several things at the same time.
type Parallel interface {
	Device
	// Each calls f for i from 0 to n-1 and waits for all calls; most limits how many run at once. Each call gets its
	// own Device, which shares this device's memory and has some of its cores. Nothing else may use this device
	// meanwhile, and no call may access memory that another call writes.
	Each(n, most int, f func(d Device, i int))
}

// Each calls d.Each if d is Parallel. Otherwise it makes the calls one after another.
func Each(d Device, n, most int, f func(d Device, i int)) {
	if p, ok := d.(Parallel); ok {
		p.Each(n, most, f)
		return
	}
	for i := range n {
		f(d, i)
	}
}

// Ops are what the models and the optimizer need. All Buffers are F32 unless a comment says otherwise.
type Ops interface {
	// MatMul: c (m,n) = a*b, or c += a*b if accumulate. Each element is one chain of fused multiply-adds over k
	// ascending, from 0 or from the old value. k = 0 leaves 0 or the old value. See CompactOps for other types of b.
	MatMul(t Trans, c, a, b Buffer, m, n, k int, accumulate bool)

	// AddRows: y[r] = x[r] + table[r mod period]; x, y (rows, cols), table (period, cols). A bias has period 1. y
	// may be x.
	AddRows(y, x, table Buffer, rows, cols, period int)
	// SumRows: dtable[p] = the sum of dy[r] over r = p, p+period, ... ascending, from 0.
	SumRows(dtable, dy Buffer, rows, cols, period int)
	// Add: y = a + b. y may be a or b.
	Add(y, a, b Buffer)
	// Mul: y = a * b. y may be a or b.
	Mul(y, a, b Buffer)
	// Scale: y = x * by. y may be x.
	Scale(y, x Buffer, by float32)
	// Zero sets every element (of any type) to 0.
	Zero(y Buffer)
	// Copy copies src to dst, same type and length.
	Copy(dst, src Buffer)

	// GELU uses the tanh approximation (Hendrycks and Gimpel 2016, arXiv 1606.08415). y may be x.
	GELU(y, x Buffer)
	// GELUBackward: dx = dy * gelu'(x). dx may be dy.
	GELUBackward(dx, x, dy Buffer)
	// GELUErf is GELU without the tanh approximation: y = x * (1 + erf(x/sqrt(2))) / 2. y may be x.
	GELUErf(y, x Buffer)
	// GELUErfBackward is GELUBackward for GELUErf. dx may be dy.
	GELUErfBackward(dx, x, dy Buffer)
	// SwiGLU: y = gate * sigmoid(gate) * up (Shazeer 2020, arXiv 2002.05202). y may be gate or up.
	SwiGLU(y, gate, up Buffer)
	// SwiGLUBackward writes dgate and dup. One of them may be dy.
	SwiGLUBackward(dgate, dup, gate, up, dy Buffer)
	// ReLU: y = max(x, 0), NaN stays NaN. y may be x.
	ReLU(y, x Buffer)
	// ReLUBackward: dx = dy where x > 0, else 0. dx may be dy.
	ReLUBackward(dx, x, dy Buffer)

	// LayerNorm normalises each row of x (rows, cols); mean and rstd (rows) are kept for the backward pass.
	LayerNorm(y, mean, rstd, x, gamma, beta Buffer, rows, cols int)
	// LayerNormWithEps is LayerNorm with eps in place of LayerNormEps. eps must be finite and not negative.
	LayerNormWithEps(y, mean, rstd, x, gamma, beta Buffer, rows, cols int, eps float32)
	// LayerNormBackward writes dx (rows, cols), dgamma and dbeta (cols). dx may be dy.
	LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma Buffer, rows, cols int)
	// RMSNorm: y = x * rstd * gamma for each row of x (rows, cols); rstd (rows) = 1/sqrt(mean(x*x) + eps) is kept for
	// the backward pass. eps must be finite and not negative.
	RMSNorm(y, rstd, x, gamma Buffer, rows, cols int, eps float32)
	// RMSNormBackward writes dx (rows, cols) and dgamma (cols). dx may be dy.
	RMSNormBackward(dx, dgamma, dy, x, rstd, gamma Buffer, rows, cols int)

	// RoPE rotates the pairs (i, i+d/2) of every head of x (rows, heads, d) in place; d is even. Row r takes its angles
	// from row r mod period of table (period, d), which holds d/2 cosines and then d/2 sines. inverse rotates the other
	// way, which is the backward pass.
	RoPE(x, table Buffer, rows, heads, d, period int, inverse bool)

	// Attention: y (B,T,C) = softmax(Q K^T / sqrt(D)) V from qkv (B,T,3C), whose rows hold q, k, v, each (H,D).
	// stats (B,H,T,2) keeps each row's maximum and sum for the backward pass.
	Attention(y, stats, qkv Buffer, s AttentionShape)
	// AttentionBackward writes dqkv (B,T,3C) from dy, y (B,T,C), qkv and stats.
	AttentionBackward(dqkv, dy, y, qkv, stats Buffer, s AttentionShape)
	// GroupedAttention is Attention with separate inputs: q and y are (B,T,H*D), k and v (B,Past+T,KV*D), stats
	// (B,H,T,2).
	GroupedAttention(y, stats, q, k, v Buffer, s GroupedShape)
	// GroupedAttentionBackward writes dq, dk and dv, which have the shapes of q, k and v. s.Past must be 0.
	GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats Buffer, s GroupedShape)

	// Embedding: y[r] = table[ids[r]]; ids (rows) I32, table (vocab, cols). An id outside the table gives zeros.
	Embedding(y, table, ids Buffer, rows, cols int)
	// EmbeddingBackward: dtable[v] = the sum of dy[r] over rows with ids[r] = v ascending, from 0.
	EmbeddingBackward(dtable, dy, ids Buffer, rows, cols int)

	// MeanRows: y[g] = the mean of x[g*n .. g*n+n-1]; x (groups*n, cols), y (groups, cols).
	MeanRows(y, x Buffer, groups, n, cols int)
	// MeanRowsBackward: dx[g*n+i] = dy[g] / n.
	MeanRowsBackward(dx, dy Buffer, groups, n, cols int)

	// CrossEntropy: loss[r] = -log softmax(logits[r])[labels[r]] and its gradient dlogits; labels (rows) I32. A
	// label < 0 is ignored: its loss and gradient are 0; with a label >= cols they are NaN. dlogits may be logits, or
	// the zero Buffer if not wanted.
	CrossEntropy(loss, dlogits, logits, labels Buffer, rows, cols int)
	// Argmax: idx[r] (I32) = the lowest column that holds the row's maximum.
	Argmax(idx, x Buffer, rows, cols int)

	// Sum: dst (1) = the sum of x as one row reduction.
	Sum(dst, x Buffer)
	// MaxAbs: dst (1) = max |x|, 0 for an empty x, +Inf if any element is NaN or infinite.
	MaxAbs(dst, x Buffer)

	// Quantize: acc (I32) += g * 2^shift, rounded to nearest even; the sum wraps. The product is clamped to +-2^30 and
	// NaN counts as 0. An attempt in which either happens is never committed.
	Quantize(acc, g Buffer, shift int)
	// QuantizeStochastic is like Quantize but rounds at random, without bias. Element i is rounded up if its fraction
	// exceeds the i-th number in [0, 1) from a counter-based generator seeded with key.
	QuantizeStochastic(acc, g Buffer, shift int, key uint64)
	// AddI32: acc += x, both I32, wrapping. acc may be x.
	AddI32(acc, x Buffer)
	// SumSquares: dst (4, I32) = the sum of x*x (x I32) as one 128-bit integer, least significant word first.
	SumSquares(dst, x Buffer)
	// AdamW updates p, m and v (F32) from the summed gradient q (I32 or F32), all of one length.
	AdamW(p, m, v, q Buffer, h AdamW)

	// ToBF16 rounds src (F32) to dst (BF16), to nearest even; NaN stays a quiet NaN.
	ToBF16(dst, src Buffer)
	// FromBF16 widens src (BF16) to dst (F32).
	FromBF16(dst, src Buffer)
	// Dequantize expands 4-bit codes: dst[i] = levels[code i] * scales[i/ScaleBlock]. dst has a multiple of ScaleBlock
	// elements, and levels has 16. codes (I32) holds two codes per byte, the first in the upper half.
	Dequantize(dst, codes, levels, scales Buffer)
}
