// Layer norm and RMS norm. kernel/ref/norm.go is the specification.
#include "chains.h"
#include "each.h"
#include "math.h"

// Half a warp handles one row of x (rows, cols). A half warp without a row repeats the last row.
KERNEL(256, layer_norm, float *y, float *mean, float *rstd, const float *x, const float *gamma, const float *beta,
       i64 rows, i64 cols, float eps) {
  i64 row = (i64)block_x() * 16 + thread() / 16;
  i32 lane = thread() % 16;
  bool mine = row < rows;
  if (!mine) row = rows - 1;
  x += row * cols;
  y += row * cols;
  float n = (float)cols, sum = 0, squares = 0;
#pragma unroll 8
  for (i64 i = lane; i < cols; i += 16) sum += x[i];
  float mu = fold_sum(sum) / n;
#pragma unroll 8
  for (i64 i = lane; i < cols; i += 16) {
    float d = x[i] - mu;
    squares += d * d;
  }
  float rs = 1.0f / root(fold_sum(squares) / n + eps);
  if (!mine) return;
  stride(lane, 16, cols, [=](i64 i) { return f32x4{x[i], gamma[i], beta[i], 0}; },
         [=](i64 i, f32x4 v) { y[i] = ((v.x - mu) * rs) * v.y + v.z; });
  if (lane == 0) {
    mean[row] = mu;
    rstd[row] = rs;
  }
}

KERNEL(256, rms_norm, float *y, float *rstd, const float *x, const float *gamma, i64 rows, i64 cols, float eps) {
  i64 row = (i64)block_x() * 16 + thread() / 16;
  i32 lane = thread() % 16;
  bool mine = row < rows;
  if (!mine) row = rows - 1;
  x += row * cols;
  y += row * cols;
  float squares = 0;
#pragma unroll 8
  for (i64 i = lane; i < cols; i += 16) squares += x[i] * x[i];
  float rs = 1.0f / root(fold_sum(squares) / (float)cols + eps);
  if (!mine) return;
  stride(lane, 16, cols, [=](i64 i) { return f32x2{x[i], gamma[i]}; },
         [=](i64 i, f32x2 v) { y[i] = (v.x * rs) * v.y; });
  if (lane == 0) rstd[row] = rs;
}

// The backward kernels serve both norms. For RMS norm, mean and dbeta are null.

// norm_columns sums dgamma and dbeta, 8 columns per block. Column j uses chains j and j + 8.
KERNEL(chain_threads, norm_columns, float *dgamma, float *dbeta, const float *dy, const float *x,
       const float *mean, const float *rstd, i64 rows, i64 cols) {
  i64 column = (i64)block_x() * 8 + thread() % 8;
  bool mine = column < cols;
  if (!mine) column = cols - 1;
  float sum = chains<8>(rows, [=](i64 row) {
    return f32x4{dy[row * cols + column], x[row * cols + column], mean ? mean[row] : 0.0f, rstd[row]};
  }, [](float *to, f32x4 v) {
    to[thread() % 8] = v.x * ((v.y - v.z) * v.w);
    to[thread() % 8 + 8] = v.x;
  });
  if (thread() < (dbeta ? 16 : 8) && mine) (thread() < 8 ? dgamma : dbeta)[column] = sum;
}

// norm_backward writes dx, with half a warp per row. dx may be dy.
KERNEL(256, norm_backward, float *dx, const float *dy, const float *x, const float *mean, const float *rstd,
       const float *gamma, i64 rows, i64 cols) {
  i64 row = (i64)block_x() * 16 + thread() / 16;
  i32 lane = thread() % 16;
  bool mine = row < rows;
  if (!mine) row = rows - 1;
  dx += row * cols;
  dy += row * cols;
  x += row * cols;
  float n = (float)cols, mu = mean ? mean[row] : 0.0f, rs = rstd[row], g_sum = 0, gx_sum = 0;
#pragma unroll 8
  for (i64 i = lane; i < cols; i += 16) {
    float g = dy[i] * gamma[i], xhat = (x[i] - mu) * rs;
    g_sum += g;
    gx_sum += g * xhat;
  }
  float g_mean = mean ? fold_sum(g_sum) / n : 0.0f, gx_mean = fold_sum(gx_sum) / n;
  if (!mine) return;
  stride(lane, 16, cols, [=](i64 i) { return f32x2{dy[i] * gamma[i], (x[i] - mu) * rs}; }, [=](i64 i, f32x2 v) {
    dx[i] = rs * ((v.x - g_mean) - v.y * gx_mean);
  });
}
