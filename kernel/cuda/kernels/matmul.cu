// Matrix products. kernel/ref/matmul.go is the specification; tile.h says how a block computes its tile.
#include "tile.h"

// The tiles that ops_matmul.go chooses from.
typedef Tile<16, 8, 8, 2> Large;
typedef Tile<8, 8, 4, 3> Medium;
typedef Tile<4, 8, 4, 3> Small;

// product computes the block's tile of c (m, n).
template <class T, Order A, Order B>
INLINE void product(float *shared, float *c, const float *a, const float *b, i32 m, i32 n, i32 k, i32 accumulate) {
  auto row = [=](i32 block) { return block / ((n + T::cols - 1) / T::cols) * T::rows; };
  auto col = [=](i32 block) { return block % ((n + T::cols - 1) / T::cols) * T::cols; };
  auto result = [=](auto f) {
    i32 block = late(block_x());
    each_sum<T>(c + row(block) * (i64)n + col(block), n, m - row(block), n - col(block), f);
  };
  float sum[T::own_rows][T::own_cols] = {};
  if (accumulate) result([&](i32 i, i32 j, float *old) { sum[i][j] = *old; });

  i32 r = row(block_x()), q = col(block_x());
  i64 lda = A == across ? k : m, ldb = B == across ? k : n;
  multiply<T>(sum, shared, side<T::threads, T::rows, A>(a + (A == across ? r * lda : r), lda, m - r),
              side<T::threads, T::cols, B>(b + (B == across ? q * ldb : q), ldb, n - q), k);
  result([&](i32 i, i32 j, float *now) { *now = sum[i][j]; });
}

// Two large blocks share a multiprocessor: while one waits for memory or at a barrier the other computes.
#define PRODUCT(name, beside, T, A, B) \
  KERNEL_BESIDE(beside, T::threads, name, float *c, const float *a, const float *b, i32 m, i32 n, i32 k, \
                i32 accumulate) { \
    SHARED f32x4 shared[T::shared / 4]; \
    product<T, A, B>((float *)shared, c, a, b, m, n, k, accumulate); \
  }

PRODUCT(matmul_nn_large, 2, Large, across, along)
PRODUCT(matmul_nt_large, 2, Large, across, across)
PRODUCT(matmul_tn_large, 2, Large, along, along)
PRODUCT(matmul_nn_medium, 4, Medium, across, along)
PRODUCT(matmul_nt_medium, 4, Medium, across, across)
PRODUCT(matmul_tn_medium, 4, Medium, along, along)
PRODUCT(matmul_nn_small, 8, Small, across, along)
PRODUCT(matmul_nt_small, 8, Small, across, across)
PRODUCT(matmul_tn_small, 8, Small, along, along)
