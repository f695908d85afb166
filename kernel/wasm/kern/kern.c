// kern.c: the ops of kernel.Ops for WebAssembly, matching kernel/ref bit for bit.
//
// generate.sh compiles it to four modules. Each imports env.memory and nothing else:
//
//	kernels-relaxed.wasm            FMA with relaxed SIMD; shared memory
//	kernels-relaxed-unshared.wasm   the same with unshared memory
//	kernels-simd.wasm               plain SIMD, with FMA emulated in float64: same bits, several times slower
//	kernels-simd-unshared.wasm
//
// Engines may run a relaxed multiply-add unfused. If fuses() returns 0, this one does, so use the simd module.
//
// The caller must follow these rules:
//
//   - Provide a memory of any size; a shared one may have a maximum of up to 65536 pages. The modules keep no data,
//     stack or static variables in it. Every address belongs to the caller, and many instances may share one memory.
//   - Create one instance per worker, and call init(scratch, bytes) once with a private area aligned to 16 bytes.
//     SCRATCH_MIN bytes, exported as scratch_min(), are enough except for attention over very long sequences.
//     Attention traps if Past + T exceeds (bytes - 641 KiB) / 8.
//   - Ops are void op(const int32_t *args, int32_t part, int32_t parts), named in snake case: mat_mul, add_i32, adam_w
//     and so on. Run each part in 0..parts-1 once, on any instances, in any order or concurrently. Only then may the
//     next op begin. The result doesn't depend on the number of parts.
//   - args points into the memory and is aligned to 4 bytes. It holds the parameters of the kernel.Ops method in order,
//     as 32-bit words:
//
//	Buffer          byte address (0 for none), number of elements
//	int, bool       one word (clamp a shift to +-1000, which doesn't change the result)
//	Trans           one word: 0 NN, 1 NT, 2 TN
//	float32         its bit pattern
//	uint64          low word, high word
//	AttentionShape  B, T, H, D, Causal
//	GroupedShape    B, T, Past, H, KV, D, Causal, Window
//	AdamW           Scale, LR, Decay, Beta1, Beta2, Eps, C1, C2
//
//     Four methods accept several element types and take an extra word. For Zero and Copy, the last word is the
//     element size in bytes, 2 or 4. For AdamW, the words of q are followed by 0 for I32 or 1 for F32. For
//     MatMulCompact, the last word is 0 for BF16 or 1 for 4-bit codes.
//   - Arguments must have passed kernel.Checked; nothing is checked here. Elements must be aligned to their size.
//   - layer_norm takes the arguments of LayerNormWithEps.
//   - LayerNormBackward is two ops: norm_columns writes dgamma and dbeta, then norm_backward writes dx, which may be
//     dy. Both take all the arguments. Without dbeta and mean, they compute RMSNormBackward.

#include "vec.h"
#include "product.h"

#define EXPORT(name) __attribute__((export_name(#name)))
#define OP(name) EXPORT(name) void op_##name(const int32_t *arg, int32_t part, int32_t parts)

// Variables in address space 1 are private to the instance and live outside its memory.
#define OWN static __attribute__((address_space(1)))

OWN int32_t own_scratch, own_bytes;

enum { SCRATCH_MIN = 1 << 20 };

EXPORT(init) void init(int32_t scratch, int32_t bytes) {
	own_scratch = scratch;
	own_bytes = bytes;
}

EXPORT(scratch_min) int32_t scratch_min(void) { return SCRATCH_MIN; }

INLINE float *scratch(void) { return (float *)own_scratch; }

// fuses reports whether fma4 rounds once here.
EXPORT(fuses) int32_t fuses(void) {
	int32_t one = 1;
	__asm__("" : "+r"(one)); // known only at run time
	V a = splat((float)one + 0x1p-12f), c = splat(-((float)one + 0x1p-11f));
	return wasm_i32x4_all_true(wasm_f32x4_eq(fma4(a, a, c), splat(0x1p-24f)));
}

INLINE const float *in(const int32_t *arg, int i) { return (const float *)arg[i]; }
INLINE float *out(const int32_t *arg, int i) { return (float *)arg[i]; }
INLINE float scalar(const int32_t *arg, int i) { return float_of((uint32_t)arg[i]); }

typedef struct {
	int lo, hi;
} Range;

// share returns this part's range of n items, cut at multiples of grain.
INLINE Range share(int n, int grain, int part, int parts) {
	int64_t pieces = ((int64_t)n + grain - 1) / grain;
	int64_t lo = pieces * part / parts * grain, hi = pieces * (part + 1) / parts * grain;
	return (Range){(int)(lo < n ? lo : n), (int)(hi < n ? hi : n)};
}

enum { LINE = 16 }; // elements of a cache line

// ELEMENTS runs its last argument for this part's vectors of len elements.
#define ELEMENTS(i, n, len, ...)                                \
	do {                                                        \
		Range range_ = share((len), LINE, part, parts);         \
		EACH_VECTOR(i, n, range_.lo, range_.hi, __VA_ARGS__);   \
	} while (0)

// ---- products

enum { NN, NT, TN };

OP(mat_mul) {
	int t = arg[0], m = arg[7], n = arg[8], k = arg[9], more = arg[10];
	Operand a = {in(arg, 3), t == TN ? 1 : k, t == TN ? m : 1};
	Operand b = {in(arg, 5), t == NT ? k : 1, t == NT ? 1 : n};
	float *c = out(arg, 1);
	if (m >= n) {
		Range r = share(m, MR, part, parts);
		product(c + r.lo * n, n, (Operand){a.x + r.lo * a.rs, a.rs, a.ks}, b, r.hi - r.lo, n, k, more, scratch());
	} else {
		Range r = share(n, NR, part, parts);
		product(c + r.lo, n, a, (Operand){b.x + r.lo * b.rs, b.rs, b.ks}, m, r.hi - r.lo, k, more, scratch());
	}
}

// Each part expands only its own columns of B.
OP(mat_mul_compact) {
	int t = arg[0], m = arg[7], n = arg[8], k = arg[9], more = arg[10], coded = arg[11];
	int rs = t == NT ? k : 1, ks = t == NT ? 1 : n, scales = coded ? (arg[6] - LEVELS) / (1 + BLOCK / 8) : 0;
	Range r = share(n, NR, part, parts);
	multiply(out(arg, 1) + r.lo, n, in(arg, 3), k, 1, in(arg, 5), rs, ks, scales, (uint32_t)(r.lo * rs), m, r.hi - r.lo, k,
	         more, scratch());
}

// ---- elements

OP(mul) {
	float *y = out(arg, 0);
	const float *a = in(arg, 2), *b = in(arg, 4);
	ELEMENTS(i, n, arg[1], { store(y + i, mul(load(a + i, n), load(b + i, n)), n); });
}

OP(scale) {
	float *y = out(arg, 0);
	const float *x = in(arg, 2);
	V by = splat(scalar(arg, 4));
	ELEMENTS(i, n, arg[1], { store(y + i, mul(load(x + i, n), by), n); });
}

OP(add) {
	float *y = out(arg, 0);
	const float *a = in(arg, 2), *b = in(arg, 4);
	ELEMENTS(i, n, arg[1], { store(y + i, add(load(a + i, n), load(b + i, n)), n); });
}

OP(zero) {
	Range r = share(arg[1], 64, part, parts);
	uint32_t size = (uint32_t)arg[2];
	__builtin_memset((char *)arg[0] + r.lo * size, 0, (r.hi - r.lo) * size);
}

OP(copy) {
	Range r = share(arg[1], 64, part, parts);
	uint32_t size = (uint32_t)arg[4], at = r.lo * size;
	__builtin_memcpy((char *)arg[0] + at, (const char *)arg[2] + at, (r.hi - r.lo) * size);
}

// gelu_exponent returns exp(-2u).
INLINE V gelu_exponent(V x, V square) {
	return exp4(wasm_f32x4_neg(mul(x, add(mul(splat(GELU_B), square), splat(GELU_A)))));
}

OP(gelu) {
	float *y = out(arg, 0);
	const float *x = in(arg, 2);
	ELEMENTS(i, n, arg[1], {
		V v = load(x + i, n);
		store(y + i, quo(v, add(splat(1), gelu_exponent(v, mul(v, v)))), n);
	});
}

OP(gelu_backward) {
	float *dx = out(arg, 0);
	const float *x = in(arg, 2), *dy = in(arg, 4);
	ELEMENTS(i, n, arg[1], {
		V v = greatest(least(load(x + i, n), splat(GELU_X)), splat(-GELU_X));
		V square = mul(v, v), e = gelu_exponent(v, square);
		V s = quo(splat(1), add(splat(1), e));
		V slope = add(mul(splat(GELU_C), square), splat(GELU_A));
		V d = add(splat(1), mul(mul(v, mul(e, s)), slope));
		store(dx + i, mul(load(dy + i, n), mul(s, d)), n);
	});
}

INLINE V bell(V x) { return exp4(mul(mul(x, x), splat(-0.5f))); }

// normal_cdf returns the standard normal distribution function, given e = bell(x).
INLINE V normal_cdf(V x, V e) {
	V t = quo(splat(1), add(mul(wasm_f32x4_abs(x), splat(0.25f)), splat(1)));
	V q = mul(splat(0x1.b9a4e6p-6f), t);
	q = mul(add(q, splat(-0x1.44153p-3f)), t);
	q = mul(add(q, splat(0x1.396ccap-2f)), t);
	q = mul(add(q, splat(-0x1.b97de6p-3f)), t);
	q = mul(add(q, splat(0x1.a890c2p-3f)), t);
	q = mul(add(q, splat(0x1.fdfb5ep-6f)), t);
	q = mul(add(q, splat(0x1.aa32b2p-4f)), t);
	q = mul(add(q, splat(0x1.9371c6p-4f)), t);
	q = mul(add(q, splat(0x1.98c4f6p-4f)), t);
	V tail = mul(q, e);
	return wasm_v128_bitselect(sub(splat(1), tail), tail, wasm_f32x4_gt(x, splat(0)));
}

OP(gelu_erf) {
	float *y = out(arg, 0);
	const float *x = in(arg, 2);
	ELEMENTS(i, n, arg[1], {
		V v = load(x + i, n);
		store(y + i, mul(v, normal_cdf(v, bell(v))), n);
	});
}

OP(gelu_erf_backward) {
	float *dx = out(arg, 0);
	const float *x = in(arg, 2), *dy = in(arg, 4);
	ELEMENTS(i, n, arg[1], {
		V v = load(x + i, n), e = bell(v);
		store(dx + i, mul(load(dy + i, n), add(normal_cdf(v, e), mul(mul(v, e), splat(INV_SQRT_2PI)))), n);
	});
}

OP(swiglu) {
	float *y = out(arg, 0);
	const float *gate = in(arg, 2), *up = in(arg, 4);
	ELEMENTS(i, n, arg[1], {
		V g = load(gate + i, n);
		store(y + i, mul(quo(g, add(splat(1), exp4(wasm_f32x4_neg(g)))), load(up + i, n)), n);
	});
}

OP(swiglu_backward) {
	float *dgate = out(arg, 0), *dup = out(arg, 2);
	const float *gate = in(arg, 4), *up = in(arg, 6), *dy = in(arg, 8);
	ELEMENTS(i, n, arg[1], {
		V g = load(gate + i, n), d = load(dy + i, n);
		V s = quo(splat(1), add(splat(1), exp4(wasm_f32x4_neg(g)))), silu = mul(g, s);
		store(dgate + i, mul(mul(d, load(up + i, n)), add(s, mul(silu, sub(splat(1), s)))), n);
		store(dup + i, mul(d, silu), n);
	});
}

OP(relu) {
	float *y = out(arg, 0);
	const float *x = in(arg, 2);
	ELEMENTS(i, n, arg[1], {
		V v = load(x + i, n);
		store(y + i, wasm_v128_andnot(v, wasm_f32x4_le(v, splat(0))), n);
	});
}

OP(relu_backward) {
	float *dx = out(arg, 0);
	const float *x = in(arg, 2), *dy = in(arg, 4);
	ELEMENTS(i, n, arg[1], {
		store(dx + i, wasm_v128_and(load(dy + i, n), wasm_f32x4_gt(load(x + i, n), splat(0))), n);
	});
}

// ---- rows

INLINE void add_row(float *y, const float *a, const float *b, int cols) {
	EACH_VECTOR(i, n, 0, cols, { store(y + i, add(load(a + i, n), load(b + i, n)), n); });
}

INLINE void copy_row(float *y, const float *x, int cols) {
	EACH_VECTOR(i, n, 0, cols, { store(y + i, load(x + i, n), n); });
}

INLINE void clear_row(float *y, int cols) {
	EACH_VECTOR(i, n, 0, cols, { store(y + i, splat(0), n); });
}

OP(add_rows) {
	int cols = arg[7], period = arg[8];
	Range r = share(arg[6], 1, part, parts);
	for (int i = r.lo; i < r.hi; i++) {
		int at = i * cols;
		add_row(out(arg, 0) + at, in(arg, 2) + at, in(arg, 4) + i % period * cols, cols);
	}
}

// sum_columns: t[c] = x[c] + x[c+stride] + ..., count terms from 0, for c < n.
static void sum_columns(float *t, const float *x, int stride, int count, int n) {
	int c = 0;
	for (; c < n - 15; c += 16) {
		V a0 = splat(0), a1 = a0, a2 = a0, a3 = a0;
		const float *p = x + c;
		for (int i = 0; i < count; i++, p += stride) {
			a0 = add(a0, load(p, 4));
			a1 = add(a1, load(p + 4, 4));
			a2 = add(a2, load(p + 8, 4));
			a3 = add(a3, load(p + 12, 4));
		}
		store(t + c, a0, 4);
		store(t + c + 4, a1, 4);
		store(t + c + 8, a2, 4);
		store(t + c + 12, a3, 4);
	}
	EACH_VECTOR(j, w, c, n, {
		V a = splat(0);
		for (int i = 0; i < count; i++) a = add(a, load(x + j + i * stride, w));
		store(t + j, a, w);
	});
}

// sum_rows treats dy as rows of period*cols elements, of which the last one may be shorter.
OP(sum_rows) {
	int rows = arg[4], cols = arg[5], period = arg[6], width = period * cols;
	float *t = out(arg, 0);
	const float *dy = in(arg, 2);
	int whole = rows / period, rest = rows % period * cols;
	Range r = share(width, LINE, part, parts);
	int cut = r.lo > rest ? r.lo : r.hi < rest ? r.hi : rest;
	sum_columns(t + r.lo, dy + r.lo, width, whole + 1, cut - r.lo);
	sum_columns(t + cut, dy + cut, width, whole, r.hi - cut);
}

OP(mean_rows) {
	int n = arg[5], cols = arg[6];
	V by = splat((float)n);
	Range r = share(arg[4], 1, part, parts);
	for (int g = r.lo; g < r.hi; g++) {
		float *y = out(arg, 0) + g * cols;
		sum_columns(y, in(arg, 2) + g * n * cols, cols, n, cols);
		EACH_VECTOR(i, w, 0, cols, { store(y + i, quo(load(y + i, w), by), w); });
	}
}

OP(mean_rows_backward) {
	int n = arg[5], cols = arg[6];
	V by = splat((float)n);
	Range r = share(arg[4], 1, part, parts);
	for (int g = r.lo; g < r.hi; g++) {
		const float *dy = in(arg, 2) + g * cols;
		float *dx = out(arg, 0) + g * n * cols;
		EACH_VECTOR(i, w, 0, cols, {
			V v = quo(load(dy + i, w), by);
			for (int j = 0; j < n; j++) store(dx + j * cols + i, v, w);
		});
	}
}

OP(rope) {
	int heads = arg[5], d = arg[6], half = d / 2, period = arg[7];
	V sign = splat(arg[8] ? -0.0f : 0.0f);
	Range range = share(arg[4], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		const float *angles = in(arg, 2) + r % period * d;
		float *x = out(arg, 0) + r * heads * d;
		for (int h = 0; h < heads; h++, x += d) {
			EACH_VECTOR(i, n, 0, half, {
				V a = load(x + i, n), b = load(x + half + i, n);
				V cos = load(angles + i, n), sin = wasm_v128_xor(load(angles + half + i, n), sign);
				store(x + i, sub(mul(a, cos), mul(b, sin)), n);
				store(x + half + i, add(mul(b, cos), mul(a, sin)), n);
			});
		}
	}
}

OP(embedding) {
	const int32_t *ids = (const int32_t *)arg[4];
	int cols = arg[7];
	Range r = share(arg[6], 1, part, parts);
	for (int i = r.lo; i < r.hi; i++) {
		float *y = out(arg, 0) + i * cols;
		if (ids[i] >= 0 && (int64_t)ids[i] * cols < arg[3]) copy_row(y, in(arg, 2) + ids[i] * cols, cols);
		else clear_row(y, cols);
	}
}

OP(embedding_backward) {
	const int32_t *ids = (const int32_t *)arg[4];
	int rows = arg[6], cols = arg[7], vocab = cols > 0 ? arg[1] / cols : 0;
	Range r = share(cols, LINE, part, parts);
	float *t = out(arg, 0) + r.lo;
	const float *dy = in(arg, 2) + r.lo;
	int n = r.hi - r.lo;
	for (int v = 0; v < vocab; v++) clear_row(t + v * cols, n);
	for (int i = 0; i < rows; i++) {
		if (ids[i] < 0 || ids[i] >= vocab) continue;
		float *to = t + ids[i] * cols;
		add_row(to, to, dy + i * cols, n);
	}
}

// ---- reductions of a row

INLINE float sum_row(const float *x, int cols) {
	Lanes l = lanes_of(0);
	EACH_LANES(i, j, n, cols, { l.v[j] = add(l.v[j], load(x + i, n)); });
	return fold_add(l);
}

// dot_rows returns the sum of a*b, with each product rounded.
INLINE float dot_rows(const float *a, const float *b, int cols) {
	Lanes l = lanes_of(0);
	EACH_LANES(i, j, n, cols, { l.v[j] = add(l.v[j], mul(load(a + i, n), load(b + i, n))); });
	return fold_add(l);
}

// exp_row sets e = exp(x - max) and returns its sum. e may be x, or 0 if only the sum is wanted.
static float exp_row(float *e, const float *x, float max, int cols) {
	enum { PIECE = 256 }; // small enough to stay in the L1 cache for both passes
	Lanes sum = lanes_of(0);
	for (int at = 0; at < cols; at += PIECE) {
		int count = cols - at < PIECE ? cols - at : PIECE;
		const float *from = x + at;
		float *to = e ? e + at : scratch();
		EACH_VECTOR(i, n, 0, count, { store(to + i, exp4(sub(load(from + i, n), splat(max))), n); });
		EACH_LANES(i, j, n, count, { sum.v[j] = add(sum.v[j], load(to + i, n)); });
	}
	return fold_add(sum);
}

// ---- norm

INLINE float root(float x) { return __builtin_sqrtf(x); }

OP(layer_norm) {
	const float *gamma = in(arg, 8), *beta = in(arg, 10);
	int cols = arg[13];
	float count = (float)cols;
	Range range = share(arg[12], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		const float *x = in(arg, 6) + r * cols;
		float *y = out(arg, 0) + r * cols;
		float mean = sum_row(x, cols) / count;
		V mu = splat(mean);
		Lanes l = lanes_of(0);
		EACH_LANES(i, j, n, cols, {
			V d = sub(load(x + i, n), mu);
			l.v[j] = add(l.v[j], keep(mul(d, d), n, 0));
		});
		float rstd = 1 / root(fold_add(l) / count + scalar(arg, 14));
		V rs = splat(rstd);
		EACH_VECTOR(i, n, 0, cols, {
			store(y + i, add(mul(mul(sub(load(x + i, n), mu), rs), load(gamma + i, n)), load(beta + i, n)), n);
		});
		out(arg, 2)[r] = mean;
		out(arg, 4)[r] = rstd;
	}
}

OP(rms_norm) {
	const float *gamma = in(arg, 6);
	int cols = arg[9];
	Range range = share(arg[8], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		const float *x = in(arg, 4) + r * cols;
		float *y = out(arg, 0) + r * cols;
		float rstd = 1 / root(dot_rows(x, x, cols) / (float)cols + scalar(arg, 10));
		V rs = splat(rstd);
		EACH_VECTOR(i, n, 0, cols, { store(y + i, mul(mul(load(x + i, n), rs), load(gamma + i, n)), n); });
		out(arg, 2)[r] = rstd;
	}
}

OP(norm_columns) {
	const float *mean = in(arg, 10), *rstd = in(arg, 12);
	int rows = arg[16], cols = arg[17];
	ELEMENTS(c, n, cols, {
		V dgamma = splat(0);
		V dbeta = splat(0);
		const float *dy = in(arg, 6) + c;
		const float *x = in(arg, 8) + c;
		for (int r = 0; r < rows; r++, dy += cols, x += cols) {
			V d = load(dy, n);
			dgamma = add(dgamma, mul(d, mul(sub(load(x, n), splat(mean ? mean[r] : 0)), splat(rstd[r]))));
			dbeta = add(dbeta, d);
		}
		store(out(arg, 2) + c, dgamma, n);
		if (arg[4]) store(out(arg, 4) + c, dbeta, n);
	});
}

OP(norm_backward) {
	const float *mean = in(arg, 10), *gamma = in(arg, 14);
	int cols = arg[17];
	float count = (float)cols;
	Range range = share(arg[16], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		float *dx = out(arg, 0) + r * cols;
		const float *dy = in(arg, 6) + r * cols, *x = in(arg, 8) + r * cols;
		V mu = splat(mean ? mean[r] : 0), rs = splat(in(arg, 12)[r]);
		Lanes lg = lanes_of(0), lgx = lanes_of(0);
		EACH_LANES(i, j, n, cols, {
			V g = mul(load(dy + i, n), load(gamma + i, n));
			V gx = mul(g, mul(sub(load(x + i, n), mu), rs));
			lg.v[j] = add(lg.v[j], keep(g, n, 0));
			lgx.v[j] = add(lgx.v[j], keep(gx, n, 0));
		});
		V mg = splat(mean ? fold_add(lg) / count : 0), mgx = splat(fold_add(lgx) / count);
		EACH_VECTOR(i, n, 0, cols, {
			V xhat = mul(sub(load(x + i, n), mu), rs);
			V g = mul(load(dy + i, n), load(gamma + i, n));
			store(dx + i, mul(rs, sub(sub(g, mg), mul(xhat, mgx))), n);
		});
	}
}

// ---- attention

// Rows are processed in groups of GROUP, whose chains over positions end together (see kernel/ref). Each group takes
// several matrix products. If its scores don't fit in the scratch area, it is split into smaller pieces.
enum { GROUP = 64 };

typedef struct {
	int b, t, past, heads, kv, d, causal, window;
	int ldq, ldk; // row strides: of q and dq, and of k, v, dk and dv
} Attention;

// joined reads an AttentionShape, whose q, k and v share their rows.
INLINE Attention joined(const int32_t *s) {
	return (Attention){s[0], s[1], 0, s[2], s[2], s[3], s[4], 0, 3 * s[2] * s[3], 3 * s[2] * s[3]};
}

// separate reads a GroupedShape.
INLINE Attention separate(const int32_t *s) {
	return (Attention){s[0], s[1], s[2], s[3], s[4], s[5], s[6], s[7], s[3] * s[5], s[4] * s[5]};
}

// Piece is some rows of one group, and the positions that their chains cover.
typedef struct {
	int rows, first, keys;
} Piece;

// early returns how many positions lie before the window of row t.
INLINE int early(Attention a, int t) { return a.window && a.past + t >= a.window ? a.past + t + 1 - a.window : 0; }

// piece_at returns the piece that starts at row t. It fits in the scratch area beyond PACK, with `floats` elements for
// each score.
INLINE Piece piece_at(Attention a, int t, int floats) {
	int end = (t / GROUP + 1) * GROUP;
	if (end > a.t) end = a.t;
	int first = early(a, t / GROUP * GROUP) / GROUP * GROUP, keys = a.past + (a.causal ? end : a.t) - first;
	int rows = end - t, fit = (own_bytes / 4 - PACK) / (floats * keys);
	if (fit < 1) __builtin_trap();
	return (Piece){fit < rows ? fit : rows, first, keys};
}

INLINE int seen(Attention a, int t) { return a.past + (a.causal ? t + 1 : a.t); }

INLINE V score_scale(Attention a) { return splat(1 / root((float)a.d)); }

// weigh turns a row of scores into weights that aren't normalized, and writes their maximum and sum to stats.
INLINE void weigh(float *row, float *stats, V scale, int cols) {
	Lanes most = lanes_of(-INFINITE);
	EACH_LANES(at, j, n, cols, {
		V s = mul(load(row + at, n), scale);
		store(row + at, s, n);
		most.v[j] = greatest(most.v[j], keep(s, n, -INFINITE));
	});
	stats[0] = fold_max(most);
	stats[1] = exp_row(row, row, stats[0], cols);
}

INLINE void attend_head(Attention a, float *y, float *stats, const float *q, const float *k, const float *v) {
	float *e = scratch() + PACK;
	int c = a.heads * a.d;
	V scale = score_scale(a);
	for (int t = 0; t < a.t;) {
		Piece piece = piece_at(a, t, 1);
		int rows = piece.rows, keys = piece.keys;
		int skip = piece.first * a.ldk;
		product(e, keys, (Operand){q + t * a.ldq, a.ldq, 1}, (Operand){k + skip, a.ldk, 1}, rows, keys, a.d, 0, scratch());
		for (int r = 0; r < rows; r++) {
			int cols = seen(a, t + r) - piece.first, masked = early(a, t + r) - piece.first;
			EACH_VECTOR(j, n, 0, masked, { store(e + r * keys + j, splat(-INFINITE), n); });
			weigh(e + r * keys, stats + 2 * (t + r), scale, cols);
			clear_row(e + r * keys, masked);
			clear_row(e + r * keys + cols, keys - cols);
		}
		product(y + t * c, c, (Operand){e, keys, 1}, (Operand){v + skip, 1, a.ldk}, rows, a.d, keys, 0, scratch());
		for (int r = t; r < t + rows; r++) {
			float *row = y + r * c;
			V inverse = splat(1 / stats[2 * r + 1]);
			EACH_VECTOR(at, n, 0, a.d, { store(row + at, mul(load(row + at, n), inverse), n); });
		}
		t += rows;
	}
}

INLINE void attend(Attention a, float *y, float *stats, const float *q, const float *k, const float *v, int part,
                   int parts) {
	Range range = share(a.b * a.heads, 1, part, parts);
	for (int i = range.lo; i < range.hi; i++) {
		int b = i / a.heads, h = i % a.heads;
		int at_y = (b * a.t * a.heads + h) * a.d, at_q = b * a.t * a.ldq + h * a.d;
		int at_k = b * (a.past + a.t) * a.ldk + h / (a.heads / a.kv) * a.d;
		attend_head(a, y + at_y, stats + i * a.t * 2, q + at_q, k + at_k, v + at_k);
	}
}

OP(attention) {
	Attention a = joined(arg + 6);
	const float *qkv = in(arg, 4);
	int c = a.heads * a.d;
	attend(a, out(arg, 0), out(arg, 2), qkv, qkv + c, qkv + 2 * c, part, parts);
}

OP(grouped_attention) {
	attend(separate(arg + 10), out(arg, 0), out(arg, 2), in(arg, 4), in(arg, 6), in(arg, 8), part, parts);
}

// Backward holds the buffers of the backward pass.
typedef struct {
	float *dq, *dk, *dv;
	const float *dy, *y, *q, *k, *v, *stats;
} Backward;

// weigh_backward turns a row of scores p into weights, and the weights' gradient ds into that of the scores.
INLINE void weigh_backward(float *p, float *ds, const float *stats, V delta, V scale, int cols) {
	V max = splat(stats[0]), inverse = splat(1 / stats[1]);
	EACH_VECTOR(at, n, 0, cols, {
		V x = mul(exp4(sub(mul(load(p + at, n), scale), max)), inverse);
		store(p + at, x, n);
		store(ds + at, mul(mul(x, sub(load(ds + at, n), delta)), scale), n);
	});
}

// columns continues the chains of d (keys, D) over rows of m (rows, keys) and x (rows, D): d += m^T x. Positions from
// `old` on start from 0.
INLINE void columns(Attention a, float *d, const float *m, const float *x, int ldx, int rows, int keys, int old) {
	Operand b = {x, 1, ldx};
	if (old > 0) product(d, a.ldk, (Operand){m, 1, keys}, b, old, a.d, rows, 1, scratch());
	if (old < keys) product(d + old * a.ldk, a.ldk, (Operand){m + old, 1, keys}, b, keys - old, a.d, rows, 0, scratch());
}

// attend_head_backward handles one query head. If `more` is set, an earlier head has started the chains of dk and dv.
INLINE void attend_head_backward(Attention a, Backward x, int more) {
	int c = a.heads * a.d, old = 0; // positions whose chains over rows have started
	V scale = score_scale(a);
	for (int t = 0; t < a.t;) {
		Piece piece = piece_at(a, t, 2);
		int rows = piece.rows, keys = piece.keys;
		float *p = scratch() + PACK, *ds = p + rows * keys;
		const float *q = x.q + t * a.ldq, *dy = x.dy + t * c, *y = x.y + t * c;
		int skip = piece.first * a.ldk, started = more ? keys : old - piece.first;
		const float *k = x.k + skip, *v = x.v + skip;
		product(p, keys, (Operand){q, a.ldq, 1}, (Operand){k, a.ldk, 1}, rows, keys, a.d, 0, scratch());
		product(ds, keys, (Operand){dy, c, 1}, (Operand){v, a.ldk, 1}, rows, keys, a.d, 0, scratch());
		for (int r = 0; r < rows; r++) {
			int cols = seen(a, t + r) - piece.first, masked = early(a, t + r) - piece.first;
			V delta = splat(dot_rows(dy + r * c, y + r * c, a.d));
			weigh_backward(p + r * keys, ds + r * keys, x.stats + 2 * (t + r), delta, scale, cols);
			clear_row(p + r * keys, masked);
			clear_row(ds + r * keys, masked);
			clear_row(p + r * keys + cols, keys - cols);
			clear_row(ds + r * keys + cols, keys - cols);
		}
		product(x.dq + t * a.ldq, a.ldq, (Operand){ds, keys, 1}, (Operand){k, 1, a.ldk}, rows, a.d, keys, 0, scratch());
		columns(a, x.dk + skip, ds, q, a.ldq, rows, keys, started);
		columns(a, x.dv + skip, p, dy, c, rows, keys, started);
		old = piece.first + keys;
		t += rows;
	}
}

// Query heads that share a head of k and v go to the same part, because they continue each other's chains.
INLINE void attend_backward(Attention a, Backward x, int part, int parts) {
	int sharing = a.heads / a.kv;
	Range range = share(a.b * a.heads, sharing, part, parts);
	for (int i = range.lo; i < range.hi; i++) {
		int b = i / a.heads, h = i % a.heads;
		int at_y = (b * a.t * a.heads + h) * a.d, at_q = b * a.t * a.ldq + h * a.d;
		int at_k = b * a.t * a.ldk + h / sharing * a.d;
		Backward head = {x.dq + at_q, x.dk + at_k, x.dv + at_k, x.dy + at_y, x.y + at_y,
		                 x.q + at_q, x.k + at_k, x.v + at_k, x.stats + i * a.t * 2};
		attend_head_backward(a, head, h % sharing > 0);
	}
}

OP(attention_backward) {
	Attention a = joined(arg + 10);
	float *dqkv = out(arg, 0);
	const float *qkv = in(arg, 6);
	int c = a.heads * a.d;
	Backward x = {dqkv, dqkv + c, dqkv + 2 * c, in(arg, 2), in(arg, 4), qkv, qkv + c, qkv + 2 * c, in(arg, 8)};
	attend_backward(a, x, part, parts);
}

OP(grouped_attention_backward) {
	Backward x = {out(arg, 0), out(arg, 2), out(arg, 4), in(arg, 6), in(arg, 8),
	              in(arg, 10), in(arg, 12), in(arg, 14), in(arg, 16)};
	attend_backward(separate(arg + 18), x, part, parts);
}

// ---- losses

OP(cross_entropy) {
	const int32_t *labels = (const int32_t *)arg[6];
	int cols = arg[9];
	Range range = share(arg[8], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		const float *x = in(arg, 4) + r * cols;
		float *d = arg[2] ? out(arg, 2) + r * cols : 0; // may be x
		int label = labels[r], known = label >= 0 && label < cols;
		float own = known ? x[label] : 0;
		Lanes most = lanes_of(-INFINITE);
		EACH_LANES(i, j, n, cols, { most.v[j] = greatest(most.v[j], keep(load(x + i, n), n, -INFINITE)); });
		float m = fold_max(most);
		float l = exp_row(d, x, m, cols);
		out(arg, 0)[r] = known ? logarithm(l) - (own - m) : label < 0 ? 0 : __builtin_nanf("");
		if (!d) continue;
		if (label < 0) {
			clear_row(d, cols);
			continue;
		}
		V inverse = splat(known ? 1 / l : __builtin_nanf(""));
		EACH_VECTOR(i, n, 0, cols, { store(d + i, mul(load(d + i, n), inverse), n); });
		if (known) d[label] -= 1;
	}
}

OP(argmax) {
	int cols = arg[5];
	Range range = share(arg[4], 1, part, parts);
	for (int r = range.lo; r < range.hi; r++) {
		const float *x = in(arg, 2) + r * cols;
		float best = -INFINITE;
		int at = 0;
		for (int c = 0; c < cols; c++) {
			if (x[c] > best) {
				best = x[c];
				at = c;
			}
		}
		((int32_t *)arg[0])[r] = at;
	}
}

// ---- reductions to one value: all in part 0

OP(sum) {
	(void)parts;
	if (part == 0) *out(arg, 0) = sum_row(in(arg, 2), arg[3]);
}

OP(max_abs) {
	(void)parts;
	if (part != 0) return;
	const float *x = in(arg, 2);
	V top = splat(0), magnitude = wasm_i32x4_splat(0x7fffffff); // patterns are ordered like magnitudes, NaN above Inf
	EACH_VECTOR(i, n, 0, arg[3], { top = wasm_u32x4_max(top, wasm_v128_and(load(x + i, n), magnitude)); });
	top = wasm_u32x4_max(top, wasm_i64x2_shuffle(top, top, 1, 1));
	top = wasm_u32x4_max(top, wasm_i32x4_shuffle(top, top, 1, 1, 1, 1));
	top = wasm_u32x4_min(top, wasm_i32x4_splat(0x7f800000));
	wasm_v128_store32_lane(out(arg, 0), top, 0);
}

OP(sum_squares) {
	(void)parts;
	if (part != 0) return;
	const int32_t *x = (const int32_t *)arg[2];
	uint64_t low = 0, high = 0; // weighted 2^0 and 2^32; too few terms to overflow
	for (int i = 0; i < arg[3]; i++) {
		uint64_t square = (uint64_t)((int64_t)x[i] * x[i]);
		low += square & 0xffffffff;
		high += square >> 32;
	}
	high += low >> 32;
	uint32_t *dst = (uint32_t *)arg[0];
	dst[0] = (uint32_t)low;
	dst[1] = (uint32_t)high;
	dst[2] = (uint32_t)(high >> 32);
	dst[3] = 0;
}

// ---- updates

// Shift is a power of two as two factors.
typedef struct {
	V a, b;
} Shift;

INLINE Shift shift_of(int shift) {
	shift = shift < -252 ? -252 : shift > 254 ? 254 : shift;
	return (Shift){power2(wasm_i32x4_splat(shift / 2)), power2(wasm_i32x4_splat(shift - shift / 2))};
}

// shifted returns g * 2^shift, clamped to +-2^30; NaN stays.
INLINE V shifted(V g, Shift s) {
	return greatest(least(mul(mul(g, s.a), s.b), splat(0x1p30f)), splat(-0x1p30f));
}

OP(quantize) {
	int32_t *acc = (int32_t *)arg[0];
	const float *g = in(arg, 2);
	Shift s = shift_of(arg[4]);
	ELEMENTS(i, n, arg[1], {
		V q = wasm_i32x4_trunc_sat_f32x4(wasm_f32x4_nearest(shifted(load(g + i, n), s))); // NaN gives 0
		store(acc + i, wasm_i32x4_add(load(acc + i, n), q), n);
	});
}

// random_bits computes ref.RandomBits for element i under key.
INLINE int random_bits(uint64_t key, int i) {
	uint64_t z = key + ((uint64_t)i + 1) * 0x9e3779b97f4a7c15;
	z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
	z = (z ^ z >> 27) * 0x94d049bb133111eb;
	return (int)((z ^ z >> 31) >> 40);
}

OP(quantize_stochastic) {
	int32_t *acc = (int32_t *)arg[0];
	const float *g = in(arg, 2);
	Shift s = shift_of(arg[4]);
	uint64_t key = (uint32_t)arg[5] | (uint64_t)(uint32_t)arg[6] << 32;
	ELEMENTS(i, n, arg[1], {
		V v = shifted(load(g + i, n), s);
		V low = wasm_f32x4_floor(v);
		V q = wasm_i32x4_trunc_sat_f32x4(low); // NaN gives 0
		V bits = wasm_i32x4_make(random_bits(key, i), random_bits(key, i + 1), random_bits(key, i + 2),
				random_bits(key, i + 3));
		V up = wasm_f32x4_gt(mul(sub(v, low), splat(0x1p24f)), wasm_f32x4_convert_i32x4(bits)); // -1, or 0
		store(acc + i, wasm_i32x4_add(load(acc + i, n), wasm_i32x4_sub(q, up)), n);
	});
}

OP(add_i32) {
	int32_t *acc = (int32_t *)arg[0];
	const int32_t *x = (const int32_t *)arg[2];
	ELEMENTS(i, n, arg[1], { store(acc + i, wasm_i32x4_add(load(acc + i, n), load(x + i, n)), n); });
}

OP(adam_w) {
	float *p = out(arg, 0), *m = out(arg, 2), *v = out(arg, 4);
	const float *q = in(arg, 6);
	int floats = arg[8];
	V scale = splat(scalar(arg, 9)), lr = splat(scalar(arg, 10)), decay = splat(scalar(arg, 11));
	V b1 = splat(scalar(arg, 12)), a1 = splat(1 - scalar(arg, 12));
	V b2 = splat(scalar(arg, 13)), a2 = splat(1 - scalar(arg, 13));
	V eps = splat(scalar(arg, 14)), c1 = splat(scalar(arg, 15)), c2 = splat(scalar(arg, 16));
	ELEMENTS(i, n, arg[1], {
		V g = load(q + i, n);
		g = mul(floats ? g : wasm_f32x4_convert_i32x4(g), scale);
		V mi = add(mul(b1, load(m + i, n)), mul(a1, g));
		V vi = add(mul(b2, load(v + i, n)), mul(a2, mul(g, g)));
		store(m + i, mi, n);
		store(v + i, vi, n);
		V x = load(p + i, n);
		x = sub(x, mul(decay, x));
		store(p + i, sub(x, quo(mul(lr, mul(mi, c1)), add(wasm_f32x4_sqrt(mul(vi, c2)), eps))), n);
	});
}

// ---- bfloat16

INLINE uint16_t half_of(float x) {
	uint32_t u = bits_of(x);
	return x != x ? 0x7fc0 : (uint16_t)((u + 0x7fff + (u >> 16 & 1)) >> 16);
}

OP(to_bf16) {
	uint16_t *dst = (uint16_t *)arg[0];
	const float *src = in(arg, 2);
	Range r = share(arg[1], LINE, part, parts);
	int i = r.lo;
	for (; i < r.hi - 3; i += 4) {
		V x = load(src + i, 4);
		V last = wasm_v128_and(wasm_u32x4_shr(x, 16), wasm_i32x4_splat(1));
		V u = wasm_u32x4_shr(wasm_i32x4_add(wasm_i32x4_add(x, wasm_i32x4_splat(0x7fff)), last), 16);
		u = wasm_v128_bitselect(u, wasm_i32x4_splat(0x7fc0), wasm_f32x4_eq(x, x));
		wasm_v128_store64_lane(dst + i, wasm_u16x8_narrow_i32x4(u, u), 0);
	}
	for (; i < r.hi; i++) dst[i] = half_of(src[i]);
}

OP(from_bf16) {
	Range r = share(arg[1], LINE, part, parts);
	expand_half(out(arg, 0) + r.lo, (const uint16_t *)arg[2] + r.lo, r.hi - r.lo);
}

OP(dequantize) {
	Range r = share(arg[7], 1, part, parts);
	expand_codes(out(arg, 0) + r.lo * BLOCK, in(arg, 4), in(arg, 6), (const uint8_t *)arg[2], (uint32_t)r.lo * BLOCK,
	             (r.hi - r.lo) * BLOCK);
}
