// Attention. kernel/ref/attention.go is the specification.
//
// A block handles 64 rows of one head (64 positions for dk and dv) and 64 of its D columns. It loops over tiles of 64 x
// 64 weights in shared memory, so no T x T matrix is ever stored.
//
// Weights are recomputed where they are needed. The contract requires a row's maximum before the first exponential, so
// the forward pass computes the scores twice. It also forbids splitting the chains over positions and over rows, so the
// backward pass has one kernel for each kind of chain.
#include "math.h"
#include "tile.h"

enum { group = 64, weights_ld = group + 8 }; // the padding avoids bank conflicts when writing columns
typedef Tile<8, 8, 4, 2> Square;
typedef float Weights[8][4]; // a thread's part of a square

// The last parameters of the kernels: the shape, the scale of the scores, and two row strides. ldq is that of q and
// dq. ldk is that of k, v, dk and dv. Without a sliding window, window is the number of positions.
#define SHAPE i32 b, i32 t, i32 h, i32 kv, i32 d, i32 causal, i32 window, float scale, i64 ldq, i64 ldk

// Part describes a block's share of the work.
struct Part {
  i32 first; // first of the 64 rows (or positions)
  i32 d0;    // first of the 64 columns, out of D
  i32 head;
  i64 sequence;
};
INLINE Part part(i32 sequences, i32 heads, i32 d) {
  i32 columns = (d + group - 1) / group, i = block_x() / (sequences * heads), head = block_x() % (sequences * heads);
  return {i / columns * group, i % columns * group, head % heads, head / heads};
}

// first_key returns where the chains begin for the group of rows whose first one is at this position.
INLINE i32 first_key(i32 position, i32 window) {
  return position < window ? 0 : (position + 1 - window) / group * group;
}

INLINE void clear(Weights &s) {
#pragma unroll
  for (i32 i = 0; i < 8; i++)
#pragma unroll
    for (i32 j = 0; j < 4; j++) s[i][j] = 0;
}

// dots sets s to the dot products of 64 rows of a with 64 rows of b. Each row has d elements.
INLINE void dots(Weights &s, float *shared, const float *a, i64 lda, i32 rows, const float *b,
                 i64 ldb, i32 cols, i32 d) {
  clear(s);
  multiply<Square>(s, shared, side<128, group, across>(a, lda, rows), side<128, group, lanes>(b, ldb, cols), d);
}

// add continues the chains of sum with the product of weights (64, 64), in shared memory, and x (rows, cols).
INLINE void add(Weights &sum, float *shared, const float *weights, const float *x, i64 ld, i32 cols, i32 rows) {
  multiply<Square>(sum, shared, weights, weights_ld, side<128, group, along>(x, ld, cols), rows < group ? rows : group);
}

// each_weight calls f(i, j, row, column) for this thread's part of 64 x 64 weights: 8 rows, and 4 columns that are 16
// apart (see lanes in tile.h).
template <class F> INLINE void each_weight(F f) {
  i32 me = late(thread()), row = tile_row<Square>(0, me), column = element(lanes, tile_col<Square>(0, me));
#pragma unroll
  for (i32 j = 0; j < 4; j++)
#pragma unroll
    for (i32 i = 0; i < 8; i++) f(i, j, row + tile_row<Square>(i, 0), column + 16 * j);
}

// store puts s into shared memory, as weights (column, row).
INLINE void store(float *weights, Weights &s) {
  each_weight([&](i32 i, i32 j, i32 row, i32 column) {
    if (i % 4 == 0) *(f32x4 *)(weights + column * weights_ld + row) = {s[i][j], s[i + 1][j], s[i + 2][j], s[i + 3][j]};
  });
}

INLINE void write(float *y, i64 ld, i32 rows, i32 cols, Weights &s) {
  each_sum<Square>(y, ld, rows, cols, [&](i32 i, i32 j, float *at) { *at = s[i][j]; });
}

// attention computes y for the queries at positions past to past + t - 1.
KERNEL_BESIDE(3, 128, attention, float *y, float *stats, const float *q, const float *k, const float *v, i32 past,
              SHAPE) {
  SHARED f32x4 ring[Square::shared / 4];
  SHARED f32x4 tile[group * weights_ld / 4];
  SHARED float maxima[group]; // one per row
  float *shared = (float *)ring, *weights = (float *)tile;
  Part p = part(b, h, d);
  i32 first = (t - 1) / group * group - p.first; // last rows first: they have the most work if causal
  i32 rows = t - first < group ? t - first : group, keys = past + (causal ? first + rows : t);
  i64 c = (i64)h * d, top = p.sequence * t + first, at_k = p.sequence * (past + t) * ldk + p.head / (h / kv) * d;
  q += top * ldq + p.head * d;
  k += at_k;
  v += at_k + p.d0;

  // A thread has 8 rows and 4 of every 64 positions. These positions all fall in one lane of the reductions.
  float m[8], l[8];
  Weights s, sum;
#pragma unroll
  for (i32 i = 0; i < 8; i++) m[i] = from_bits(0xff800000); // -Inf
#pragma unroll 1
  for (i32 at = first_key(past + first, window); at < keys; at += group) {
    dots(s, shared, q, ldq, rows, k + at * ldk, ldk, keys - at, d);
    each_weight([&](i32 i, i32 j, i32 row, i32 column) {
      if (at + column + window <= past + first + row) return;
      if (at + column < (causal ? past + first + row + 1 : keys)) m[i] = greater(m[i], s[i][j] * scale);
    });
  }
#pragma unroll
  for (i32 i = 0; i < 8; i++) {
    maxima[tile_row<Square>(i)] = fold_max<2>(m[i]); // 16 threads write the same value
    l[i] = 0;
  }
  clear(sum);
#pragma unroll 1
  for (i32 at = first_key(past + first, window); at < keys; at += group) {
    dots(s, shared, q, ldq, rows, k + at * ldk, ldk, keys - at, d);
    each_weight([&](i32 i, i32 j, i32 row, i32 column) {
      float e = exponential(s[i][j] * scale - maxima[row]);
      if (at + column + window <= past + first + row) e = 0;
      if (at + column >= (causal ? past + first + row + 1 : keys)) e = at + column < keys ? 0.0f : -0.0f;
      s[i][j] = e;
      l[i] += e;
    });
    store(weights, s);
    add(sum, shared, weights, v + at * ldk, ldk, d - p.d0, keys - at);
  }
  stats += ((p.sequence * h + p.head) * t + first) * 2;
#pragma unroll
  for (i32 i = 0; i < 8; i++) {
    l[i] = fold_sum<2>(l[i]);
    float inverse = 1.0f / l[i];
#pragma unroll
    for (i32 j = 0; j < 4; j++) sum[i][j] *= inverse;
    i32 row = tile_row<Square>(i);
    if (p.d0 == 0 && thread() % 32 < 2 && row < rows) stats[2 * row] = maxima[row], stats[2 * row + 1] = l[i];
  }
  write(y + top * c + p.head * d + p.d0, c, rows, d - p.d0, sum);
}

// attention_delta computes the sums of dy*y over each row's D elements, with half a warp per row.
KERNEL(256, attention_delta, float *delta, const float *dy, const float *y, i32 t, i32 h, i32 d, i64 rows) {
  i64 row = (i64)block_x() * 16 + thread() / 16, last = row < rows ? row : rows - 1;
  i64 at = ((last / t / h * t + last % t) * h + last / t % h) * d;
  float sum = 0;
  for (i32 i = thread() % 16; i < d; i += 16) sum += dy[at + i] * y[at + i];
  sum = fold_sum(sum);
  if (row < rows && thread() % 16 == 0) delta[row] = sum;
}

// fetch has threads 0 to 63 load the maximum, 1/sum and delta of 64 rows into shared memory.
INLINE void fetch(f32x4 *numbers, const float *stats, const float *delta, i32 rows) {
  i32 row = thread();
  if (row < group && row < rows) numbers[row] = {stats[2 * row], 1.0f / stats[2 * row + 1], delta[row], 0};
}

// attention_rows computes dq.
KERNEL_BESIDE(3, 128, attention_rows, float *dq, const float *dy, const float *delta, const float *q, const float *k,
              const float *v, const float *stats, SHAPE) {
  SHARED f32x4 ring[Square::shared / 4];
  SHARED f32x4 tile[group * weights_ld / 4];
  SHARED f32x4 numbers[group];
  float *shared = (float *)ring, *weights = (float *)tile;
  Part p = part(b, h, d);
  i32 first = (t - 1) / group * group - p.first;
  i32 rows = t - first < group ? t - first : group, keys = causal ? first + rows : t;
  i64 c = (i64)h * d, top = p.sequence * t + first, at_stats = (p.sequence * h + p.head) * t + first;
  i64 at_q = top * ldq + p.head * d, at_k = p.sequence * t * ldk + p.head / (h / kv) * d;
  q += at_q;
  k += at_k;
  v += at_k;
  dy += top * c + p.head * d;
  fetch(numbers, stats + at_stats * 2, delta + at_stats, rows);

  Weights s, sum;
  clear(sum);
#pragma unroll 1
  for (i32 at = first_key(first, window); at < keys; at += group) {
    dots(s, shared, q, ldq, rows, k + at * ldk, ldk, keys - at, d);
    each_weight([&](i32 i, i32 j, i32 row, i32) {
      s[i][j] = exponential(s[i][j] * scale - numbers[row].x) * numbers[row].y;
    });
    store(weights, s);
    dots(s, shared, dy, c, rows, v + at * ldk, ldk, keys - at, d);
    each_weight([&](i32 i, i32 j, i32 row, i32 column) {
      s[i][j] = (weights[column * weights_ld + row] * (s[i][j] - numbers[row].z)) * scale;
      if (at + column + window <= first + row) s[i][j] = 0;
      if (at + column >= (causal ? first + row + 1 : t)) s[i][j] = at + column < keys ? 0.0f : -0.0f;
    });
    store(weights, s);
    add(sum, shared, weights, k + at * ldk + p.d0, ldk, d - p.d0, keys - at);
  }
  write(dq + at_q + p.d0, ldq, rows, d - p.d0, sum);
}

// attention_positions computes dk and dv. Their chains run through all query heads that share the block's head.
KERNEL_BESIDE(2, 128, attention_positions, float *dk, float *dv, const float *dy, const float *delta, const float *q,
              const float *k, const float *v, const float *stats, SHAPE) {
  SHARED f32x4 ring[Square::shared / 4];
  SHARED f32x4 tile[group * weights_ld / 4];
  SHARED f32x4 numbers[group];
  float *shared = (float *)ring, *weights = (float *)tile;
  Part p = part(b, kv, d);
  i32 positions = t - p.first < group ? t - p.first : group, sharing = h / kv, head = p.head * sharing;
  i64 c = (i64)h * d, at_k = (p.sequence * t + p.first) * ldk + p.head * d, at_stats = (p.sequence * h + head) * t;
  q += p.sequence * t * ldq + head * d;
  dy += p.sequence * t * c + head * d;
  k += at_k;
  v += at_k;

  Weights s, k_sum, v_sum;
  clear(k_sum);
  clear(v_sum);
#pragma unroll 1
  for (; sharing > 0; sharing--, q += d, dy += d, at_stats += t)
#pragma unroll 1
    for (i32 at = causal ? p.first : 0; at < t && first_key(at, window) <= p.first; at += group) {
      fetch(numbers, stats + (at_stats + at) * 2, delta + at_stats + at, t - at);
      dots(s, shared, k, ldk, positions, q + at * ldq, ldq, t - at, d);
      each_weight([&](i32 i, i32 j, i32 position, i32 row) {
        s[i][j] = exponential(s[i][j] * scale - numbers[row].x) * numbers[row].y;
        if ((causal && p.first + position > at + row) || p.first + position + window <= at + row) s[i][j] = 0;
        if (at + row >= t) s[i][j] = -0.0f;
      });
      store(weights, s);
      add(v_sum, shared, weights, dy + at * c + p.d0, c, d - p.d0, t - at);
      dots(s, shared, v, ldk, positions, dy + at * c, c, t - at, d);
      each_weight([&](i32 i, i32 j, i32 position, i32 row) {
        s[i][j] = (weights[row * weights_ld + position] * (s[i][j] - numbers[row].z)) * scale;
        if ((causal && p.first + position > at + row) || p.first + position + window <= at + row) s[i][j] = 0;
        if (at + row >= t) s[i][j] = -0.0f;
      });
      store(weights, s);
      add(k_sum, shared, weights, q + at * ldq + p.d0, ldq, d - p.d0, t - at);
    }
  write(dk + at_k + p.d0, ldk, positions, d - p.d0, k_sum);
  write(dv + at_k + p.d0, ldk, positions, d - p.d0, v_sum);
}
