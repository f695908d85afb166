// panels.h: the operands of the fast products, float32 rounded to bf16.
//
// A product reads a (m rows) and b (n columns, also called rows here) as panels of 128 rows by `depth` elements of k.
// Panels are packed once per product, which costs 6 bytes of memory traffic per element. Rounding during the loads
// would cost more. Each element is read once for every 128 rows of the other operand, each read would be 4 bytes
// instead of 2, and asynchronous copies can't round. Panels also hide all differences between products: NN, NT and TN,
// odd sizes (padded with zeros) and unaligned addresses.
//
// A panel has the same layout in global and shared memory. Its rows consist of chunks of 8 elements (16 bytes). The
// chunks are swizzled so that the same chunk of 8 adjacent rows has 8 different offsets modulo 128 bytes, and all 8 can
// be read at once.
#pragma once
#include "gpu.h"

constexpr i32 panel_rows = 128;

// place returns the index of a row's chunk in a panel. For depth 64 this is the hardware's "128-byte swizzle".
template <i32 depth> INLINE i32 place(i32 row, i32 chunk) {
  static_assert(depth == 32 || depth == 64, "");
  return depth == 32 ? row * 4 + (chunk ^ (row >> 1 & 3)) : row * 8 + (chunk ^ (row & 7));
}

// rounded rounds 8 elements that are `step` apart. Only the first n exist; the rest count as 0.
INLINE u32x4 rounded(const float *x, i64 step, i32 n) {
  if (step == 1 && n >= 8 && ((u64)x & 15) == 0) {
    f32x4 v = ((const f32x4 *)x)[0], w = ((const f32x4 *)x)[1];
    return {bf16_pair(v.x, v.y), bf16_pair(v.z, v.w), bf16_pair(w.x, w.y), bf16_pair(w.z, w.w)};
  }
  float v[8];
#pragma unroll
  for (i32 i = 0; i < 8; i++) v[i] = i < n ? x[i * step] : 0;
  return {bf16_pair(v[0], v[1]), bf16_pair(v[2], v[3]), bf16_pair(v[4], v[5]), bf16_pair(v[6], v[7])};
}

// pack makes the panel (block_y, block_x) of x, which is (rows, k), or (k, rows) if turned.
template <i32 depth> INLINE void pack(u32x4 *panels, const float *x, i32 rows, i32 k, i32 turned) {
  constexpr i32 chunks = depth / 8;
  u32x4 *panel = panels + ((i64)block_y() * blocks_x() + block_x()) * (panel_rows * chunks);
  for (i32 i = thread(); i < panel_rows * chunks; i += 256) {
    // Neighbouring threads read neighbours in memory and write 32 bytes or more together.
    i32 row = turned ? i / (16 * chunks) * 16 + i % 16 : i / chunks;
    i32 chunk = turned ? i / 16 % chunks : i % chunks;
    i64 r = (i64)block_y() * panel_rows + row;
    i32 at = block_x() * depth + chunk * 8;
    const float *from = turned ? x + (i64)at * rows + r : x + r * k + at;
    panel[place<depth>(row, chunk)] = rounded(from, turned ? rows : 1, r < rows ? k - at : 0);
  }
}

// Share is a block's work: a tile of c and a range of k. If c has few tiles, several blocks share one. The first block
// writes to c. The others write partial results, which fast_add_parts adds to c.
struct Share {
  i32 row, column;  // in tiles
  i32 first, after; // panels of k
};

// share_of orders blocks column by column within groups of 8 tile rows, so that concurrent blocks read the same data.
INLINE Share share_of(i32 rows, i32 columns, i32 panels, i32 part) {
  i32 group = block_x() / (8 * columns), in = block_x() % (8 * columns);
  i32 high = rows - group * 8 < 8 ? rows - group * 8 : 8;
  i32 first = block_y() * part;
  return {group * 8 + in % high, in / high, first, first + part < panels ? first + part : panels};
}

// put stores or adds two adjacent elements in a row of c (m, n).
INLINE void put(float *c, i64 row, i32 column, i32 m, i32 n, float x, float y, i32 accumulate) {
  if (row >= m || column >= n) return;
  float *p = c + row * n + column;
  if (column + 1 == n) {
    *p = accumulate ? *p + x : x;
  } else if (((u64)p & 7) == 0) {
    f32x2 *q = (f32x2 *)p;
    *q = accumulate ? f32x2{q->x + x, q->y + y} : f32x2{x, y};
  } else {
    p[0] = accumulate ? p[0] + x : x;
    p[1] = accumulate ? p[1] + y : y;
  }
}
