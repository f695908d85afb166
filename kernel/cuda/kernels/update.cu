// Fixed-point gradients and the optimizer. kernel/ref/update.go is the specification.
#include "each.h"

// shifted returns g * a * b, where a * b is 2^shift, clamped to +-2^30. NaN gives 0.
INLINE float shifted(float g, float a, float b) {
  float v = g * a * b;
  if (v != v) return 0;
  v = v < -0x1p30f ? -0x1p30f : v;
  return v > 0x1p30f ? 0x1p30f : v;
}

// down returns the floor of v.
INLINE i32 down(float v) {
  i32 q = (i32)v;
  return (float)q > v ? q - 1 : q;
}

struct gradient { i32 sum; float g; };

KERNEL(256, quantize, i32 *acc, const float *g, i64 n, float a, float b) {
  each(n, [=](i64 i) { return gradient{acc[i], g[i]}; }, [=](i64 i, gradient x) {
    float v = shifted(x.g, a, b);
    i32 q = down(v);
    float fraction = v - (float)q;
    if (fraction > 0.5f || (fraction == 0.5f && q & 1)) q++; // to nearest, ties to even
    acc[i] = (i32)((u32)x.sum + (u32)q);
  });
}

// counter computes ref.Counter: the index-th output of SplitMix64 under key.
INLINE u64 counter(u64 key, u64 index) {
  u64 z = key + (index + 1) * 0x9e3779b97f4a7c15;
  z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
  z = (z ^ z >> 27) * 0x94d049bb133111eb;
  return z ^ z >> 31;
}

KERNEL(256, quantize_stochastic, i32 *acc, const float *g, i64 n, float a, float b, u64 key) {
  each(n, [=](i64 i) { return gradient{acc[i], g[i]}; }, [=](i64 i, gradient x) {
    float v = shifted(x.g, a, b);
    i32 q = down(v);
    if ((v - (float)q) * 0x1p24f > (float)(u32)(counter(key, (u64)i) >> 40)) q++;
    acc[i] = (i32)((u32)x.sum + (u32)q);
  });
}

struct i32x2 { i32 x, y; };

KERNEL(256, add_i32, i32 *acc, const i32 *x, i64 n) {
  each(n, [=](i64 i) { return i32x2{acc[i], x[i]}; }, [=](i64 i, i32x2 v) { acc[i] = (i32)((u32)v.x + (u32)v.y); });
}

// sum_squares adds x*x to total (128 bits, low half first), which must start at 0. Integer sums don't depend on the
// order.
KERNEL(256, sum_squares, u64 *total, const i32 *x, i64 n) {
  u64 low = 0, high = 0;
  each(n, [=](i64 i) { return x[i]; }, [&](i64, i32 v) {
    u64 square = (u64)((i64)v * v);
    low += square;
    high += low < square;
  });
  for (i32 half = 16; half > 0; half /= 2) {
    u64 l = (u64)shuffle((u32)(low >> 32), half) << 32 | shuffle((u32)low, half);
    high += shuffle((u32)high, half); // carries of one thread: far below 2^32
    low += l;
    high += low < l;
  }
  if (thread() % 32 == 0) {
    u64 before = atomic_fetch_add(&total[0], low);
    high += before + low < low;
    if (high != 0) atomic_fetch_add(&total[1], high);
  }
}

// The fields of kernel.AdamW, in order.
#define SCALARS float scale, float lr, float decay, float beta1, float beta2, float eps, float c1, float c2

template <class Sum> INLINE void adamw(float *p, float *m, float *v, const Sum *q, i64 n, SCALARS) {
  each(n, [=](i64 i) { return f32x4{p[i], m[i], v[i], (float)q[i]}; }, [=](i64 i, f32x4 x) {
    float g = x.w * scale;
    float mean = beta1 * x.y + (1.0f - beta1) * g;
    float square = beta2 * x.z + (1.0f - beta2) * (g * g);
    float decayed = x.x - decay * x.x;
    p[i] = decayed - (lr * (mean * c1)) / (root(square * c2) + eps);
    m[i] = mean;
    v[i] = square;
  });
}

KERNEL(256, adamw_i32, float *p, float *m, float *v, const i32 *q, i64 n, SCALARS) {
  adamw(p, m, v, q, n, scale, lr, decay, beta1, beta2, eps, c1, c2);
}

KERNEL(256, adamw_f32, float *p, float *m, float *v, const float *q, i64 n, SCALARS) {
  adamw(p, m, v, q, n, scale, lr, decay, beta1, beta2, eps, c1, c2);
}
