// Elementwise ops. kernel/ref/elementwise.go is the specification.
#include "each.h"
#include "math.h"

KERNEL(256, add, float *y, const float *a, const float *b, i64 n) {
  each(n, [=](i64 i) { return f32x2{a[i], b[i]}; }, [=](i64 i, f32x2 v) { y[i] = v.x + v.y; });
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
