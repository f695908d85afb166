// Fast matrix products: bf16 operands, sums in float32, on the tensor cores of any card since sm_80.
#include "panels.h"

KERNEL(256, fast_pack, u32x4 *panels, const float *x, i32 rows, i32 k, i32 turned) {
  pack<32>(panels, x, rows, k, turned);
}

// Computes c (m, n) = a b, or += if accumulate, from panels of depth 32. A block of 4 warps computes a 128 x 128 tile,
// 64 x 64 per warp. While the warps multiply one panel, the next two are being copied.
KERNEL(128, fast_matmul, float *c, float *parts, const u32x4 *a, const u32x4 *b, i32 m, i32 n, i32 panels,
       i32 part, i32 accumulate) {
  constexpr i32 stages = 3, size = panel_rows * 4; // chunks of a panel
  SHARED u32x4 as[stages][size];
  SHARED u32x4 bs[stages][size];
  Share tile = share_of((m + 127) / 128, (n + 127) / 128, panels, part);
  a += ((i64)tile.row * panels + tile.first) * size;
  b += ((i64)tile.column * panels + tile.first) * size;
  auto load = [&](i32 panel) {
    if (panel < tile.after) {
      copy_async_all<size / 128>(as[panel % stages], a);
      copy_async_all<size / 128>(bs[panel % stages], b);
      a += size, b += size;
    }
    copy_commit(); // commit empty groups too, because copy_wait counts them
  };

  i32 lane = thread() % 32, row = thread() / 64 * 64, column = thread() / 32 % 2 * 64;
  float sums[4][8][4] = {};
  load(tile.first);
  load(tile.first + 1);
  for (i32 panel = tile.first; panel < tile.after; panel++) {
    copy_wait<1>();
    sync(); // this panel has arrived, and the previous panel's slot is free for the next load
    load(panel + 2);
    const u32x4 *pa = as[panel % stages], *pb = bs[panel % stages];
#pragma unroll
    for (i32 step = 0; step < 2; step++) { // each step covers 16 elements of k (2 chunks)
      u32 fa[4][4], fb[4][4];
#pragma unroll
      for (i32 i = 0; i < 4; i++) load_fragments(fa[i], &pa[place<32>(row + i * 16 + lane % 16, step * 2 + lane / 16)]);
#pragma unroll
      for (i32 j = 0; j < 4; j++)
        load_fragments(fb[j], &pb[place<32>(column + j * 16 + lane % 8 + lane / 16 * 8, step * 2 + lane / 8 % 2)]);
#pragma unroll
      for (i32 i = 0; i < 4; i++)
#pragma unroll
        for (i32 j = 0; j < 8; j++) multiply_fragments(sums[i][j], fa[i], &fb[j / 2][j % 2 * 2]);
    }
  }

  if (block_y() > 0) c = parts + (i64)(block_y() - 1) * m * n, accumulate = 0;
#pragma unroll
  for (i32 i = 0; i < 4; i++)
#pragma unroll
    for (i32 j = 0; j < 8; j++) {
      i64 r = (i64)tile.row * 128 + row + i * 16 + lane / 4;
      i32 col = tile.column * 128 + column + j * 8 + lane % 4 * 2;
      put(c, r, col, m, n, sums[i][j][0], sums[i][j][1], accumulate);
      put(c, r + 8, col, m, n, sums[i][j][2], sums[i][j][3], accumulate);
    }
}

// Adds `count` partial results to c (n elements), in order.
KERNEL(256, fast_add_parts, float *c, const float *parts, i64 n, i32 count) {
  for (i64 i = (i64)block_x() * 256 + thread(); i < n; i += (i64)blocks_x() * 256) {
    float sum = c[i];
    for (i32 p = 0; p < count; p++) sum += parts[p * n + i];
    c[i] = sum;
  }
}
