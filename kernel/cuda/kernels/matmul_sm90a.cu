// The fast product of matmul_bf16.cu for GPUs whose warpgroups multiply straight from shared memory (sm_90a).
#include "panels.h"
#include "warpgroup.h"

KERNEL(256, fast_pack_sm90a, u32x4 *panels, const float *x, i32 rows, i32 k, i32 turned) {
  pack<64>(panels, x, rows, k, turned);
}

// Computes c (m, n) = a b, or += if accumulate, from panels of depth 64. b has an even number of panels along n. A
// block of 2 warpgroups computes a 128 x 256 tile, 64 rows each. There are 4 slots for panels: one is being multiplied,
// the previous one may still be in use, and two are being filled.
KERNEL(256, fast_matmul_sm90a, float *c, float *parts, const u32x4 *a, const u32x4 *b, i32 m, i32 n, i32 panels,
       i32 part, i32 accumulate) {
  constexpr i32 stages = 4, size = panel_rows * 8; // chunks of a panel
  LAUNCHED_SHARED(u32x4, places, stages * 3 * size); // each slot holds one panel of a and two of b
  Share tile = share_of((m + 127) / 128, (n + 255) / 256, panels, part);
  a += ((i64)tile.row * panels + tile.first) * size;
  b += ((i64)tile.column * 2 * panels + tile.first) * size;
  i64 lower = (i64)panels * size; // from a panel of b to the one below
  auto load = [&](i32 panel) {
    if (panel < tile.after) {
      u32x4 *to = places + (u32)panel % stages * (3 * size);
      copy_async_all<size / 256>(to, a);
      copy_async_all<size / 256>(to + size, b);
      copy_async_all<size / 256>(to + 2 * size, b + lower);
      a += size, b += size;
    }
    copy_commit(); // commit empty groups too, because copy_wait counts them
  };

  u32 of_a = operand(places + thread() / 128 * (size / 2)), of_b = operand(places + size);
  float sums[128] = {};
  load(tile.first);
  load(tile.first + 1);
  for (i32 panel = tile.first; panel < tile.after; panel++) {
    copy_wait<1>();
    publish_shared();
    sync(); // this panel has arrived, and both warpgroups are done with panel - 2, whose slot is filled next
    load(panel + 2);
    u32 place = (u32)panel % stages * (3 * size);
    multiply_begin();
#pragma unroll
    for (i32 step = 0; step < 4; step++) // each step covers 16 elements of k (2 chunks)
      multiply_operands(sums, of_a + place + step * 2, of_b + place + step * 2);
    multiply_commit();
    multiply_wait<1>();
  }
  multiply_wait<0>();

  if (block_y() > 0) c = parts + (i64)(block_y() - 1) * m * n, accumulate = 0;
#pragma unroll
  for (i32 j = 0; j < 32; j++) {
    i64 r = (i64)tile.row * 128 + thread() / 32 * 16 + thread() % 32 / 4;
    i32 col = tile.column * 256 + j * 8 + thread() % 4 * 2;
    put(c, r, col, m, n, sums[4 * j], sums[4 * j + 1], accumulate);
    put(c, r + 8, col, m, n, sums[4 * j + 2], sums[4 * j + 3], accumulate);
  }
}
