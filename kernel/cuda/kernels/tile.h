// tile.h: the part of a matrix product that one block computes. Both MatMul and attention are built on it.
//
// Each element is one chain of fma in order of increasing k, and can't be split between threads. A thread has R x C
// chains, and a block has TY x 16 threads. Operands are prefetched into shared memory 16 steps of k at a time.
//
// Shared memory bandwidth sets the tile sizes. An H100 multiprocessor does 128 fma and reads 128 bytes of shared memory
// per clock. With R x C = 8 x 8, a warp's 64 fma need four 16-byte loads per thread. Each takes 2 clocks, because
// neighbours read the same data (a row of threads is every second thread of a warp). So shared memory is busy for 32 of
// 64 clocks. With 8 x 4 it is 24 of 32.
#pragma once
#include "gpu.h"

enum { piece = 16, pad = 4 }; // the padding avoids bank conflicts when copying across rows

template <i32 TY, i32 R, i32 C, i32 Pieces> struct Tile {
  enum {
    threads = TY * 16, rows = TY * R, cols = 16 * C, own_rows = R, own_cols = C, pieces = Pieces,
    shared = Pieces * piece * (rows + cols + 2 * pad) // floats
  };
};
template <class T> using Sums = float (&)[T::own_rows][T::own_cols];

// The position in the tile of a thread's row i and column j. They come in groups of four, for 16-byte loads.
template <class T> INLINE i32 tile_row(i32 i, i32 me = thread()) {
  return (i / 4 * (T::threads / 16) + me / 32 * 2 + me % 2) * 4 + i % 4;
}
template <class T> INLINE i32 tile_col(i32 j, i32 me = thread()) { return (j / 4 * 16 + me % 32 / 2) * 4 + j % 4; }

// each_sum calls f(i, j, address) for each of this thread's elements that is inside the (rows, cols) result.
template <class T, class F> INLINE void each_sum(float *y, i64 ld, i32 rows, i32 cols, F f) {
  i32 row = tile_row<T>(0, late(thread())), col = tile_col<T>(0, late(thread()));
#pragma unroll
  for (i32 i = 0; i < T::own_rows; i++)
#pragma unroll
    for (i32 j = 0; j < T::own_cols; j++) {
      i32 r = row + tile_row<T>(i, 0), c = col + tile_col<T>(j, 0);
      if (r < rows && c < cols) f(i, j, y + r * ld + c);
    }
}

// Order is an operand's layout in global memory. For row (or column) i of the tile and step k, the element is at[k*ld +
// i] if along, and at[i*ld + k] if across. lanes is like across, but column 4*i + j of 64 holds element i + 16*j.
enum Order { along, across, lanes };
INLINE constexpr i32 element(Order o, i32 column) { return o == lanes ? column % 4 * 16 + column / 4 : column; }

// Side is one operand of a tile that is W wide; only indices i < n exist. The threads copy it piece by piece to shared
// memory (piece, W + pad). They copy single words, because rows may be unaligned.
template <i32 Threads, i32 W, Order O> struct Side {
  const float *from; // this thread's first word of the next piece
  i64 ld;
  i32 n;
};

template <i32 Threads, i32 W, Order O> INLINE Side<Threads, W, O> side(const float *at, i64 ld, i32 n) {
  return {at + (O == along ? thread() / W * ld + thread() % W : element(O, thread() / 8) * ld + thread() % 8), ld, n};
}

// copy_piece starts copying the next piece, in which only `steps` steps exist. The rest is filled with -0 for one
// operand and +0 for the other, whose product changes no sum. Missing rows and columns are not copied, since their sums
// are unused.
template <i32 Threads, i32 W, Order O>
INLINE void copy_piece(float *to, Side<Threads, W, O> &s, i32 steps, float filling) {
  const i32 words = piece * W / Threads;
  if (steps <= 0) return;
  i32 me = late(thread());
  auto copy = [=](i32 e, bool whole) __attribute__((always_inline)) {
    i32 k = O == along ? me / W + e * (Threads / W) : me % 8 + e % 2 * 8;
    i32 column = O == along ? me % W : me / 8 + e / 2 * (Threads / 8);
    const float *from = s.from +
        (O == along ? e * (Threads / W) * s.ld : element(O, e / 2 * (Threads / 8)) * s.ld + e % 2 * 8);
    float *word = to + k * (W + pad) + column;
    if (!whole && k >= steps) *word = filling;
    else if (whole || element(O, column) < s.n) copy_async_word(word, from);
  };
  if (steps >= piece && s.n >= W) {
#pragma unroll
    for (i32 e = 0; e < words; e++) copy(e, true);
  } else {
#pragma unroll 1
    for (i32 e = 0; e < words; e++) copy(e, false); // few blocks come here
  }
  s.from += O == along ? piece * s.ld : piece;
}

// multiply_piece adds one piece's products to the thread's chains. a is (piece, a_ld) and b is (piece, b_ld), both in
// shared memory.
template <class T> INLINE void multiply_piece(Sums<T> c, const float *a, i32 a_ld, const float *b, i32 b_ld) {
  i32 me = late(thread());
  a += tile_row<T>(0, me);
  b += tile_col<T>(0, me);
#pragma unroll 8
  for (i32 k = 0; k < piece; k++) {
    float x[T::own_rows], y[T::own_cols];
#pragma unroll
    for (i32 i = 0; i < T::own_rows; i += 4) {
      f32x4 v = *(const f32x4 *)(a + k * a_ld + i * (T::threads / 16));
      x[i] = v.x, x[i + 1] = v.y, x[i + 2] = v.z, x[i + 3] = v.w;
    }
#pragma unroll
    for (i32 j = 0; j < T::own_cols; j += 4) {
      f32x4 v = *(const f32x4 *)(b + k * b_ld + j * 16);
      y[j] = v.x, y[j + 1] = v.y, y[j + 2] = v.z, y[j + 3] = v.w;
    }
#pragma unroll
    for (i32 i = 0; i < T::own_rows; i++)
#pragma unroll
      for (i32 j = 0; j < T::own_cols; j++) c[i][j] = fma(x[i], y[j], c[i][j]);
  }
}

// multiply adds a*b over k steps to the thread's chains. shared holds T::shared floats and, like all shared memory
// here, is aligned to 16 bytes.
template <class T, Order A, Order B>
INLINE void multiply(Sums<T> c, float *shared, Side<T::threads, T::rows, A> a, Side<T::threads, T::cols, B> b, i32 k) {
  const i32 a_ld = T::rows + pad, b_ld = T::cols + pad, ring = T::pieces * piece, ahead = ring - piece;
  float *sa = shared, *sb = shared + ring * a_ld;
  sync(); // wait for threads that still read shared
#pragma unroll 1
  for (i32 at = -ahead, to = 0; at < k; at += piece) {
    if (at >= 0) {
      copy_wait<T::pieces - 2>();
      sync();
    }
    copy_piece(sa + to * a_ld, a, k - at - ahead, -0.0f);
    copy_piece(sb + to * b_ld, b, k - at - ahead, 0.0f);
    copy_commit();
    to = to == ahead ? 0 : to + piece; // now the slot of the piece that starts at `at`, if any
    if (at >= 0) multiply_piece<T>(c, sa + to * a_ld, a_ld, sb + to * b_ld, b_ld);
  }
}

// This overload takes a (k, a_ld) from shared memory, where the threads have just written it. It must be padded with -0
// from k to the next multiple of 16.
template <class T, Order B>
INLINE void multiply(Sums<T> c, float *shared, const float *a, i32 a_ld, Side<T::threads, T::cols, B> b, i32 k) {
  const i32 b_ld = T::cols + pad, ring = T::pieces * piece, ahead = ring - piece;
  sync();
#pragma unroll 1
  for (i32 at = -ahead, to = 0; at < k; at += piece) {
    if (at >= 0) {
      copy_wait<T::pieces - 2>();
      sync();
    }
    copy_piece(shared + to * b_ld, b, k - at - ahead, 0.0f);
    copy_commit();
    to = to == ahead ? 0 : to + piece;
    if (at >= 0) multiply_piece<T>(c, a + at * a_ld, a_ld, shared + to * b_ld, b_ld);
  }
}
