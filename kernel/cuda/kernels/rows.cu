// Ops on whole rows. kernel/ref/rows.go is the specification.
#include "chains.h"
#include "each.h"

// The table (period, cols) has size = period * cols elements and repeats down the rows of x. So element i of x is
// paired with element i modulo size.
KERNEL(256, add_rows, float *y, const float *x, const float *table, i64 n, i64 size) {
  i64 step = (i64)blocks_x() * 256 % size, at = ((i64)block_x() * 256 + thread()) % size;
  each(n, [&](i64 i) {
    f32x2 v = {x[i], table[at]};
    at += step;
    if (at >= size) at -= size;
    return v;
  }, [=](i64 i, f32x2 v) { y[i] = v.x + v.y; });
}

// dtable gets the column sums of dy viewed as an (n/size, size) matrix whose last row may be short.
KERNEL(chain_threads, sum_rows, float *dtable, const float *dy, i64 n, i64 size) {
  i64 column = (i64)block_x() * 16 + thread() % 16;
  float sum = column_sum((n + size - 1) / size, [=](i64 row) { return or_zero(dy, row * size + column, n); });
  if (thread() < 16 && column < size) dtable[column] = sum;
}

// y has `size` elements. Each thread computes one, as a chain over the n rows of its group.
KERNEL(256, mean_rows, float *y, const float *x, i64 size, i64 n, i64 cols) {
  i64 i = (i64)block_x() * 256 + thread();
  if (i >= size) return;
  x += i / cols * n * cols + i % cols;
  float sum = 0;
#pragma unroll 16
  for (i64 row = 0; row < n; row++) sum += x[row * cols];
  y[i] = sum / (float)n;
}

// dy has `size` elements. Each is divided by n and written to the n rows of its group.
KERNEL(256, mean_rows_backward, float *dx, const float *dy, i64 size, i64 n, i64 cols) {
  each(size, [=](i64 i) { return dy[i] / (float)n; }, [=](i64 i, float v) {
    float *to = dx + i / cols * n * cols + i % cols;
    for (i64 row = 0; row < n; row++) to[row * cols] = v;
  });
}

KERNEL(256, embedding, float *y, const float *table, const i32 *ids, i64 n, i64 cols, i64 vocab) {
  each(n, [=](i64 i) {
    i32 id = ids[i / cols];
    return id >= 0 && id < vocab ? table[id * cols + i % cols] : 0.0f;
  }, [=](i64 i, float v) { y[i] = v; });
}
