// chains.h: sums over rows. The contract requires one chain of additions per column, starting at +0 and in row order. A
// chain can't be split, and matrices have many rows but few columns. So in a block of 288 threads, 16 add one chain
// each while 256 fetch the next tile of 256 rows.
#pragma once
#include "gpu.h"

enum { chain_threads = 32 + 256, chain_rows = 256 };

// chains adds up 16 chains and returns sum j to thread j < 16. All threads must call it. A fetching thread calls
// load(row) for column thread() % columns, and then put(to, loaded) to store into that row's 16 values.
template <i32 columns, class Load, class Put> INLINE float chains(i64 rows, Load load, Put put) {
  SHARED float tiles[2 * chain_rows * 16];
  i32 fetcher = thread() - 32;
  float sum = 0;
  for (i64 first = -chain_rows; first < rows; first += chain_rows) {
    i64 next = first + chain_rows;
    float *here = tiles + (first & chain_rows) * 16, *there = tiles + (next & chain_rows) * 16; // double buffer
    if (fetcher >= 0 && next < rows) {
      decltype(load(0)) v[columns]; // all loads are in flight together
#pragma unroll
      for (i32 i = 0; i < columns; i++) {
        i64 row = next + (i * 256 + fetcher) / columns;
        v[i] = load(row < rows ? row : rows - 1);
      }
#pragma unroll
      for (i32 i = 0; i < columns; i++) put(there + (i * 256 + fetcher) / columns * 16, v[i]);
    }
    if (thread() < 16 && first >= 0) {
      i32 n = rows - first < chain_rows ? (i32)(rows - first) : chain_rows;
#pragma unroll 32
      for (i32 i = 0; i < n; i++) sum += here[i * 16 + thread()];
    }
    sync();
  }
  return sum;
}

// column_sum returns to thread j < 16 the sum of load(row), as evaluated by threads whose index is j modulo 16.
template <class Load> INLINE float column_sum(i64 rows, Load load) {
  return chains<16>(rows, load, [](float *to, float v) { to[thread() % 16] = v; });
}

// or_zero returns x[i], or +0 past the end, which leaves a sum that started at +0 unchanged. It has no branch.
INLINE float or_zero(const float *x, i64 i, i64 n) {
  float v = x[i < n ? i : n - 1];
  return i < n ? v : 0.0f;
}
