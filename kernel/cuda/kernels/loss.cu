// The loss, and reductions over whole buffers. kernel/ref/loss.go is the specification.
#include "chains.h"
#include "each.h"
#include "math.h"

// Half a warp handles one row of logits (rows, cols). A half warp without a row repeats the last row. dlogits may be
// logits or null.
KERNEL(256, cross_entropy, float *loss, float *dlogits, const float *logits, const i32 *labels, i64 rows, i64 cols) {
  i64 row = (i64)block_x() * 16 + thread() / 16;
  i32 lane = thread() % 16;
  bool mine = row < rows;
  if (!mine) row = rows - 1;
  const float *x = logits + row * cols;
  float m = -from_bits(0x7f800000), sum = 0;
#pragma unroll 8
  for (i64 i = lane; i < cols; i += 16) m = greater(m, x[i]);
  m = fold_max(m);
#pragma unroll 4
  for (i64 i = lane; i < cols; i += 16) sum += exponential(x[i] - m);
  sum = fold_sum(sum);
  if (!mine) return;

  i32 label = labels[row];
  float inverse = 1.0f / sum;
  if (label < 0 || label >= cols) {
    inverse = label < 0 ? 0.0f : from_bits(0x7fc00000);
    if (lane == 0) loss[row] = inverse;
  } else if (label % 16 == lane) { // the thread that will overwrite the label's logit
    loss[row] = logarithm(sum) - (x[label] - m);
  }
  if (!dlogits) return;
  float *d = dlogits + row * cols;
  stride(lane, 16, cols, [=](i64 i) { return x[i]; }, [=](i64 i, float v) {
    float p = label < 0 ? 0.0f : exponential(v - m) * inverse;
    d[i] = i == label ? p - 1.0f : p;
  });
}

// Half a warp handles one row, as above. Ties go to the lowest column, both within and between threads.
KERNEL(256, argmax, i32 *idx, const float *x, i64 rows, i64 cols) {
  i64 row = (i64)block_x() * 16 + thread() / 16;
  x += (row < rows ? row : rows - 1) * cols;
  float best = -from_bits(0x7f800000);
  i32 at = 0;
#pragma unroll 8
  for (i64 i = thread() % 16; i < cols; i += 16) {
    float v = x[i];
    at = v > best ? (i32)i : at;
    best = greater(best, v);
  }
  for (i32 half = 8; half > 0; half /= 2) {
    float v = from_bits(shuffle(bits(best), half));
    i32 i = (i32)shuffle((u32)at, half);
    if (v > best || (v == best && i < at)) {
      best = v;
      at = i;
    }
  }
  if (thread() % 16 == 0 && row < rows) idx[row] = at;
}

// sum reduces x in one block. The lanes are the columns of x viewed as an (n/16, 16) matrix whose last row may be
// short.
KERNEL(chain_threads, sum, float *dst, const float *x, i64 n) {
  float lane = column_sum((n + 15) / 16, [=](i64 row) { return or_zero(x, row * 16 + thread() % 16, n); });
  lane = fold_sum(lane);
  if (thread() == 0) *dst = lane;
}

// max_abs needs dst to start at 0. Bit patterns of non-negative floats sort like their values, with NaN above infinity.
KERNEL(256, max_abs, u32 *dst, const float *x, i64 n) {
  u32 top = 0;
  each(n, [=](i64 i) { return bits(x[i]) & 0x7fffffff; }, [&](i64, u32 u) { top = u > top ? u : top; });
  for (i32 half = 16; half > 0; half /= 2) {
    u32 u = shuffle(top, half);
    top = u > top ? u : top;
  }
  if (thread() % 32 == 0) atomic_max(dst, top > 0x7f800000 ? 0x7f800000 : top);
}
