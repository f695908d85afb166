// Elementwise ops. kernel/ref/elementwise.go is the specification.
#include "each.h"
#include "math.h"

KERNEL(256, add, float *y, const float *a, const float *b, i64 n) {
  each(n, [=](i64 i) { return f32x2{a[i], b[i]}; }, [=](i64 i, f32x2 v) { y[i] = v.x + v.y; });
}

KERNEL(256, product, float *y, const float *x, const float *by, i64 n) {
  each(n, [=](i64 i) { return f32x2{x[i], by[i]}; }, [=](i64 i, f32x2 v) { y[i] = v.x * v.y; });
}

KERNEL(256, scaled, float *y, const float *x, float by, i64 n) {
  each(n, [=](i64 i) { return x[i]; }, [=](i64 i, float v) { y[i] = v * by; });
}

// GELU in its tanh form is x * sigmoid(2u), 2u = x (gelu_a + gelu_b x^2).
static constexpr double gelu_a = 1.5957691216057308, gelu_b = 0.044715 * gelu_a, gelu_c = 3 * gelu_b;

INLINE float gelu_exponential(float x) { return exponential(-(x * ((float)gelu_b * (x * x) + (float)gelu_a))); }

KERNEL(256, gelu, float *y, const float *x, i64 n) {
  each(n, [=](i64 i) { return x[i]; }, [=](i64 i, float v) { y[i] = v / (1.0f + gelu_exponential(v)); });
}

KERNEL(256, gelu_backward, float *dx, const float *x, const float *dy, i64 n) {
  each(n, [=](i64 i) { return f32x2{x[i], dy[i]}; }, [=](i64 i, f32x2 v) {
    float t = v.x > 10.0f ? 10.0f : v.x; // NaN stays
    t = t < -10.0f ? -10.0f : t;
    float e = gelu_exponential(t), s = 1.0f / (1.0f + e);
    float slope = (float)gelu_c * (t * t) + (float)gelu_a;
    dx[i] = v.y * (s * (1.0f + (t * (e * s)) * slope));
  });
}

INLINE float bell(float x) { return exponential((x * x) * -0.5f); }

// normal_cdf returns the standard normal distribution function, given e = bell(x).
INLINE float normal_cdf(float x, float e) {
  float t = 1.0f / (from_bits(bits(x) & 0x7fffffff) * 0.25f + 1.0f);
  float q = 0x1.b9a4e6p-6f * t;
  q = (q - 0x1.44153p-3f) * t;
  q = (q + 0x1.396ccap-2f) * t;
  q = (q - 0x1.b97de6p-3f) * t;
  q = (q + 0x1.a890c2p-3f) * t;
  q = (q + 0x1.fdfb5ep-6f) * t;
  q = (q + 0x1.aa32b2p-4f) * t;
  q = (q + 0x1.9371c6p-4f) * t;
  q = (q + 0x1.98c4f6p-4f) * t;
  return x > 0 ? 1.0f - q * e : q * e;
}

KERNEL(256, gelu_erf, float *y, const float *x, i64 n) {
  each(n, [=](i64 i) { return x[i]; }, [=](i64 i, float v) { y[i] = v * normal_cdf(v, bell(v)); });
}

KERNEL(256, gelu_erf_backward, float *dx, const float *x, const float *dy, i64 n) {
  each(n, [=](i64 i) { return f32x2{x[i], dy[i]}; }, [=](i64 i, f32x2 v) {
    const float inverse_root_2pi = 0.3989422804014327f;
    float e = bell(v.x);
    dx[i] = v.y * (normal_cdf(v.x, e) + (v.x * e) * inverse_root_2pi);
  });
}

KERNEL(256, swiglu, float *y, const float *gate, const float *up, i64 n) {
  each(n, [=](i64 i) { return f32x2{gate[i], up[i]}; },
       [=](i64 i, f32x2 v) { y[i] = v.x / (1.0f + exponential(-v.x)) * v.y; });
}

KERNEL(256, swiglu_backward, float *dgate, float *dup, const float *gate, const float *up, const float *dy, i64 n) {
  each(n, [=](i64 i) { return f32x4{gate[i], up[i], dy[i], 0}; }, [=](i64 i, f32x4 v) {
    float s = 1.0f / (1.0f + exponential(-v.x)), silu = v.x * s;
    dgate[i] = (v.z * v.y) * (s + silu * (1.0f - s));
    dup[i] = v.z * silu;
  });
}

KERNEL(256, relu, float *y, const float *x, i64 n) {
  each(n, [=](i64 i) { return x[i]; }, [=](i64 i, float v) { y[i] = v > 0 || v != v ? v : 0.0f; });
}

KERNEL(256, relu_backward, float *dx, const float *x, const float *dy, i64 n) {
  each(n, [=](i64 i) { return f32x2{x[i], dy[i]}; }, [=](i64 i, f32x2 v) { dx[i] = v.x > 0 ? v.y : 0.0f; });
}

KERNEL(256, to_bf16, bf16 *dst, const float *src, i64 n) {
  each(n, [=](i64 i) { return src[i]; }, [=](i64 i, float v) {
    u32 u = bits(v);
    dst[i] = v != v ? 0x7fc0 : (bf16)((u + 0x7fff + (u >> 16 & 1)) >> 16);
  });
}

KERNEL(256, from_bf16, float *dst, const bf16 *src, i64 n) {
  each(n, [=](i64 i) { return src[i]; }, [=](i64 i, bf16 v) { dst[i] = from_bits((u32)v << 16); });
}

// A word has 8 codes, and 64 elements share a scale. In each byte, the upper half comes first.
KERNEL(256, dequantize, float *dst, const u32 *codes, const float *levels, const float *scales, i64 n) {
  each(n, [=](i64 i) { return f32x2{levels[codes[i >> 3] >> 4 * ((i & 7) ^ 1) & 15], scales[i >> 6]}; },
       [=](i64 i, f32x2 v) { dst[i] = v.x * v.y; });
}
