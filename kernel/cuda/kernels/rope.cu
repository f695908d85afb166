// Rotary position embeddings. kernel/ref/rope.go is the specification.
#include "each.h"

// Half a warp rotates one of the n = rows * heads heads, which has `half` pairs.
KERNEL(256, rope, float *x, const float *table, i64 n, i64 heads, i64 half, i64 period, i32 inverse) {
  i64 head = (i64)block_x() * 16 + thread() / 16;
  if (head >= n) return;
  x += head * 2 * half;
  table += head / heads % period * 2 * half;
  stride(thread() % 16, 16, half, [=](i64 i) {
    return f32x4{x[i], x[half + i], table[i], inverse ? -table[half + i] : table[half + i]};
  }, [=](i64 i, f32x4 v) {
    x[i] = v.x * v.z - v.y * v.w;
    x[half + i] = v.y * v.z + v.x * v.w;
  });
}
