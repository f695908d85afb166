// product.h: tiled matrix products.
//
// A product is split into blocks of KC steps and NC columns, then into blocks of MC rows, then into tiles of MR rows
// and NR columns. Rows of A and columns of B are packed step by step into panels as wide as a tile, so all operand
// layouts run equally fast. A panel of B stays in the L1 cache and a block of A in L2. Each element is one chain of
// fused multiply-adds in order of increasing k, which each block continues from the value in C.

enum { MR = 4, NR = 8, KC = 256, MC = 128, NC = 512 };

// Floats of scratch that a product needs: panels of A and of B, and a tile at C's edge.
enum { PACK_A = MC * KC, PACK_B = NC * KC, PACK = PACK_A + PACK_B + MR * NR };

// Operand is a matrix whose element in row r at step p is x[r*rs + p*ks]. Either rs or ks is 1.
typedef struct {
	const float *x;
	int rs, ks;
} Operand;

// tile runs k steps of the chains of a (rows, 4*vectors) tile of c, using the panels a and b.
INLINE void tile(const int rows, const int vectors, int k, const float *a, const float *b, float *c,
                 int ldc, int more) {
	V acc[MR][2];
#pragma unroll
	for (int r = 0; r < rows; r++) {
#pragma unroll
		for (int v = 0; v < vectors; v++) acc[r][v] = more ? wasm_v128_load(c + r * ldc + 4 * v) : splat(0);
	}
#pragma clang loop unroll(disable) // or engines run out of registers
	for (int p = 0; p < k; p++) {
		V bv[2];
#pragma unroll
		for (int v = 0; v < vectors; v++) bv[v] = wasm_v128_load(b + 4 * v);
#pragma unroll
		for (int r = 0; r < rows; r++) {
			V x = wasm_v128_load32_splat(a + r);
#pragma unroll
			for (int v = 0; v < vectors; v++) acc[r][v] = fma4(x, bv[v], acc[r][v]);
		}
		a += MR;
		b += NR;
	}
#pragma unroll
	for (int r = 0; r < rows; r++) {
#pragma unroll
		for (int v = 0; v < vectors; v++) wasm_v128_store(c + r * ldc + 4 * v, acc[r][v]);
	}
}

static void whole_tile(int rows, int vectors, int k, const float *a, const float *b, float *c, int ldc, int more) {
	switch (2 * rows + vectors) {
	case 3: tile(1, 1, k, a, b, c, ldc, more); break;
	case 4: tile(1, 2, k, a, b, c, ldc, more); break;
	case 5: tile(2, 1, k, a, b, c, ldc, more); break;
	case 6: tile(2, 2, k, a, b, c, ldc, more); break;
	case 7: tile(3, 1, k, a, b, c, ldc, more); break;
	case 8: tile(3, 2, k, a, b, c, ldc, more); break;
	case 9: tile(4, 1, k, a, b, c, ldc, more); break;
	case 10: tile(4, 2, k, a, b, c, ldc, more); break;
	}
}

// edge_tile is like whole_tile when cols is not a multiple of 4. It works on a padded copy in edge.
static void edge_tile(int rows, int cols, int k, const float *a, const float *b, float *c, int ldc,
                      int more, float *edge) {
	for (int r = 0; r < rows && more; r++) {
		EACH_VECTOR(i, n, 0, cols, { store(edge + r * NR + i, load(c + r * ldc + i, n), 4); });
	}
	whole_tile(rows, (cols + 3) / 4, k, a, b, edge, NR, more);
	for (int r = 0; r < rows; r++) {
		EACH_VECTOR(i, n, 0, cols, { store(c + r * ldc + i, load(edge + r * NR + i, 4), n); });
	}
}

// transpose4 copies steps p..p+3 of four rows to dst, whose steps are width apart.
INLINE void transpose4(float *dst, const int width, const float *r0, const float *r1,
                       const float *r2, const float *r3) {
	V a = wasm_v128_load(r0), b = wasm_v128_load(r1), c = wasm_v128_load(r2), d = wasm_v128_load(r3);
	V ab0 = wasm_i32x4_shuffle(a, b, 0, 4, 1, 5), ab1 = wasm_i32x4_shuffle(a, b, 2, 6, 3, 7);
	V cd0 = wasm_i32x4_shuffle(c, d, 0, 4, 1, 5), cd1 = wasm_i32x4_shuffle(c, d, 2, 6, 3, 7);
	wasm_v128_store(dst, wasm_i64x2_shuffle(ab0, cd0, 0, 2));
	wasm_v128_store(dst + width, wasm_i64x2_shuffle(ab0, cd0, 1, 3));
	wasm_v128_store(dst + 2 * width, wasm_i64x2_shuffle(ab1, cd1, 0, 2));
	wasm_v128_store(dst + 3 * width, wasm_i64x2_shuffle(ab1, cd1, 1, 3));
}

// pack copies k steps of o's rows to panels of `width` rows. It pads the last panel with zeros or a repeated row; the
// chains for the padding are discarded.
INLINE void pack(float *dst, Operand o, int rows, int k, const int width) {
	for (int at = 0; at < rows; at += width) {
		int have = rows - at < width ? rows - at : width;
		const float *src = o.x + at * o.rs;
		if (o.ks != 1) {
			for (int p = 0; p < k; p++, src += o.ks, dst += width) {
				if (have == width) {
					for (int r = 0; r < width; r += 4) wasm_v128_store(dst + r, wasm_v128_load(src + r));
				} else {
					for (int r = 0; r < width; r += 4) wasm_v128_store(dst + r, splat(0));
					EACH_VECTOR(r, n, 0, have, { store(dst + r, load(src + r, n), 4); });
				}
			}
			continue;
		}
		for (int r = 0; r < width; r += 4) {
			const float *row[4];
#pragma unroll
			for (int j = 0; j < 4; j++) row[j] = src + (r + j < have ? r + j : have - 1) * o.rs;
			float *d = dst + r;
			int p = 0;
			for (; p < k - 3; p += 4, d += 4 * width) transpose4(d, width, row[0] + p, row[1] + p, row[2] + p, row[3] + p);
			for (; p < k; p++, d += width) wasm_v128_store(d, wasm_f32x4_make(row[0][p], row[1][p], row[2][p], row[3][p]));
		}
		dst += k * width;
	}
}

enum { BLOCK = 64, LEVELS = 16 }; // kernel.ScaleBlock, and the values of 4-bit codes

// expand_codes writes n values from 4-bit codes, starting at value `at`.
static void expand_codes(float *dst, const float *levels, const float *scales, const uint8_t *codes, uint32_t at,
                         int n) {
	for (uint32_t end = at + (uint32_t)n; at < end;) {
		const uint8_t *c = codes + at / 2;
		float scale = scales[at / BLOCK];
		if (at % 8 != 0 || end - at < 8) {
			*dst++ = levels[at++ % 2 ? *c & 15 : *c >> 4] * scale;
			continue;
		}
		for (int i = 0; i < 2; i++, c += 2, dst += 4, at += 4) {
			V v = wasm_f32x4_make(levels[c[0] >> 4], levels[c[0] & 15], levels[c[1] >> 4], levels[c[1] & 15]);
			store(dst, mul(v, splat(scale)), 4);
		}
	}
}

static void expand_half(float *dst, const uint16_t *src, int n) {
	int i = 0;
	for (; i < n - 3; i += 4) store(dst + i, wasm_i32x4_shl(wasm_u32x4_load16x4(src + i), 16), 4);
	for (; i < n; i++) dst[i] = float_of((uint32_t)src[i] << 16);
}

// pack_compact is pack for the kernel.Compact weights w, which have `scales` scales, or none if they are BF16. The
// operand starts at their value `at`. MC rows at a time are expanded into room.
static void pack_compact(float *dst, const float *w, int scales, uint32_t at, int rs, int ks, int rows, int k,
                         float *room) {
	for (int r = 0; r < rows; r += MC) {
		int have = rows - r < MC ? rows - r : MC, lines = ks == 1 ? have : k, n = ks == 1 ? k : have;
		for (int i = 0; i < lines; i++) {
			uint32_t from = at + (uint32_t)r * (uint32_t)rs + (uint32_t)i * (uint32_t)(ks == 1 ? rs : ks);
			if (scales == 0) expand_half(room + i * n, (const uint16_t *)w + from, n);
			else expand_codes(room + i * n, w, w + LEVELS, (const uint8_t *)(w + LEVELS + scales), from, n);
		}
		pack(dst + r * k, (Operand){room, ks == 1 ? n : 1, ks == 1 ? 1 : n}, have, k, NR);
	}
}

// multiply implements product. It takes the operands as separate words, because structs would need a stack. Unless
// scales is negative, bx and scales are compact weights as for pack_compact, and B starts at their value b_at.
static void multiply(float *c, int ldc, const float *ax, int ars, int aks, const float *bx, int brs,
                     int bks, int scales, uint32_t b_at, int m, int n, int k, int more, float *scratch) {
	Operand a = {ax, ars, aks}, b = {bx, brs, bks};
	float *pa = scratch, *pb = pa + PACK_A, *edge = pb + PACK_B;
	if (k == 0 && !more) {
		for (int r = 0; r < m; r++) EACH_VECTOR(i, w, 0, n, { store(c + r * ldc + i, splat(0), w); });
	}
	for (int pc = 0; pc < k; pc += KC) {
		int kc = k - pc < KC ? k - pc : KC, old = more || pc > 0;
		for (int jc = 0; jc < n; jc += NC) {
			int nc = n - jc < NC ? n - jc : NC;
			int at = jc * b.rs + pc * b.ks;
			if (scales < 0) pack(pb, (Operand){b.x + at, b.rs, b.ks}, nc, kc, NR);
			else pack_compact(pb, b.x, scales, b_at + (uint32_t)at, b.rs, b.ks, nc, kc, pa);
			for (int ic = 0; ic < m; ic += MC) {
				int mc = m - ic < MC ? m - ic : MC;
				pack(pa, (Operand){a.x + ic * a.rs + pc * a.ks, a.rs, a.ks}, mc, kc, MR);
				for (int j = 0; j < nc; j += NR) {
					for (int i = 0; i < mc; i += MR) {
						int rows = mc - i < MR ? mc - i : MR, cols = nc - j < NR ? nc - j : NR;
						float *at = c + (ic + i) * ldc + jc + j;
						if (rows == MR && cols == NR) tile(MR, 2, kc, pa + i * kc, pb + j * kc, at, ldc, old);
						else if (cols % 4 == 0) whole_tile(rows, cols / 4, kc, pa + i * kc, pb + j * kc, at, ldc, old);
						else edge_tile(rows, cols, kc, pa + i * kc, pb + j * kc, at, ldc, old, edge);
					}
				}
			}
		}
	}
}

// product computes C (m,n) = A*B, or C += A*B if `more` is set. a holds the rows of A, b the columns of B, and ldc is
// the row stride of c.
INLINE void product(float *c, int ldc, Operand a, Operand b, int m, int n, int k, int more, float *scratch) {
	multiply(c, ldc, a.x, a.rs, a.ks, b.x, b.rs, b.ks, -1, 0, m, n, k, more, scratch);
}
