// math.h: functions shared by several kernels. They follow kernel/ref/math.go and lanes.go operation by operation.
#pragma once
#include "gpu.h"

// pow2 returns 2^k for -127 < k < 128.
INLINE float pow2(i32 k) { return from_bits((u32)(k + 127) << 23); }

// exponential computes ref.Exp.
INLINE float exponential(float x) {
  const float round = 12582912.0f; // 1.5 * 2^23: adding it rounds to an integer, in the low bits of the pattern
  const float ln2_hi = 0.693359375f, ln2_lo = -2.12194440e-4f;
  x = x > 89.0f ? 89.0f : x; // NaN stays
  x = x < -104.0f ? -104.0f : x;
  float t = x * 1.44269504f + round;
  float n = t - round;
  float r = (x - n * ln2_hi) - n * ln2_lo;
  float q = 0x1.6a2124p-10f * r + 0x1.123b9ap-7f;
  q = q * r + 0x1.5558fcp-5f;
  q = q * r + 0x1.55549p-3f;
  q = q * r + 0x1.fffffcp-2f;
  float y = (q * (r * r) + r) + 1.0f;
  i32 k = (i32)(bits(t) - bits(round));
  return (y * pow2(k >> 1)) * pow2(k - (k >> 1));
}

// logarithm computes ref.Log.
INLINE float logarithm(float x) {
  const float inf = from_bits(0x7f800000);
  if (!(x >= 0)) return from_bits(0x7fc00000);
  if (x == 0) return -inf;
  if (x == inf) return x;
  i32 k = 0;
  if (x < 0x1p-126f) {
    x *= 0x1p23f;
    k = -23;
  }
  u32 u = bits(x) + (0x3f800000 - 0x3f3504f3);
  k += (i32)(u >> 23) - 127;
  float f = from_bits((u & 0x7fffff) + 0x3f3504f3) - 1.0f;
  float s = f / (2.0f + f);
  float z = s * s;
  float q = z * (2.0f / 9) + 2.0f / 7;
  q = q * z + 2.0f / 5;
  q = q * z + 2.0f / 3;
  q = q * z;
  float n = (float)k;
  return ((f - s * (f - q)) + n * -2.12194440e-4f) + n * 0.693359375f;
}

// greater returns b if b > a, else a. So it ignores a NaN in b and keeps the earlier of +0 and -0.
INLINE float greater(float a, float b) { return b > a ? b : a; }

// A row reduction has 16 lanes; lane j takes elements j, j+16, j+32, ... in order. Here 16 threads of a warp hold one
// lane each. They are adjacent, or every second thread if apart is 2. These functions fold the lanes with the fixed
// tree and return the result to all 16. Every thread of the warp must call them.
template <i32 apart = 1> INLINE float fold_sum(float v) {
  for (i32 half = 8 * apart; half >= apart; half /= 2) v = v + from_bits(shuffle(bits(v), half));
  return v;
}
template <i32 apart = 1> INLINE float fold_max(float v) {
  for (i32 half = 8 * apart; half >= apart; half /= 2) {
    float other = from_bits(shuffle(bits(v), half));
    v = thread() & half ? greater(other, v) : greater(v, other); // the lower lane comes first
  }
  return v;
}
