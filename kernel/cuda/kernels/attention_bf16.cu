// Fast attention in the style of FlashAttention-2 (Dao 2023, arXiv 2307.08691), on tensor cores with bf16 operands and
// float32 sums. kernel/ref/attention.go defines the result, but here sums are split and reordered to suit the GPU.
// Softmax weights and score gradients are rounded to bf16 before they enter a product.
//
// The backward pass has one kernel for dq and one for dk and dv, and both recompute the scores. That takes 7 products
// instead of 5, but avoids atomic float additions, whose order would differ from run to run.
#include "each.h"
#include "panels.h"

namespace fast_attention {

// Heads are packed as bf16 matrices, padded with zeros to `width` (64 or 128) columns and a multiple of 128 rows. Chunk
// c (8 elements) of row r is stored at c ^ (r & 7), for the same reason as in panels.h.
template <i32 width> INLINE i32 at(i32 row, i32 chunk) { return row * (width / 8) + (chunk ^ (row & 7)); }

constexpr float log2_e = 1.44269504f;

struct Shape {
  i32 t, heads, size; // positions, query heads of a sequence, elements of a head
  i32 sharing;        // query heads per head of k and v
  i32 causal;
  float scale;
};

INLINE i32 padded(i32 t) { return (t + 127) / 128 * 128; }

// packed_row returns the index of a head's row in a packed operand. At 128 bytes or more per row, 32 bits are enough,
// and the kernels have no registers to spare.
INLINE u64 packed_row(u32 head, u32 row, const Shape &s) { return head * padded(s.t) + row; }

// copy_rows starts copying rows to shared memory.
template <i32 width, i32 rows> INLINE void copy_rows(u32x4 *to, const u32x4 *from) {
  copy_async_all<rows * width / 8 / 128>(to, from);
  copy_commit();
}

// A warp's accumulators: 16 * high rows and `wide` columns. In a fragment, [2] and [3] are 8 rows below [0] and [1].
template <i32 high, i32 wide> using Sums = float[high][wide / 8][4];

// compare computes s = a b^T for the warp's rows, which start at a, and `wide` rows of b.
template <i32 width, i32 high, i32 wide> INLINE void compare(Sums<high, wide> &s, const u32x4 *a, const u32x4 *b) {
  i32 lane = thread() % 32;
#pragma unroll
  for (i32 i = 0; i < high * wide / 2; i++) (&s[0][0][0])[i] = 0;
#pragma unroll
  for (i32 k = 0; k < width / 8; k += 2) {
    u32 fa[high][4];
#pragma unroll
    for (i32 i = 0; i < high; i++) load_fragments(fa[i], &a[at<width>(i * 16 + lane % 16, k + lane / 16)]);
#pragma unroll
    for (i32 j = 0; j < wide / 8; j += 2) {
      u32 fb[4];
      load_fragments(fb, &b[at<width>(j * 8 + lane % 8 + lane / 16 * 8, k + lane / 8 % 2)]);
#pragma unroll
      for (i32 i = 0; i < high; i++) {
        multiply_fragments(s[i][j], fa[i], fb);
        multiply_fragments(s[i][j + 1], fa[i], fb + 2);
      }
    }
  }
}

// mix computes out += w b for `wide` rows of b. Once rounded, w's fragments have the layout that the product needs.
template <i32 width, i32 high, i32 wide>
INLINE void mix(Sums<high, width> &out, const Sums<high, wide> &w, const u32x4 *b) {
  i32 lane = thread() % 32;
#pragma unroll
  for (i32 j = 0; j < wide / 8; j += 2) {
    u32 fw[high][4];
#pragma unroll
    for (i32 i = 0; i < high; i++)
#pragma unroll
      for (i32 e = 0; e < 4; e++) fw[i][e] = bf16_pair(w[i][j + e / 2][e % 2 * 2], w[i][j + e / 2][e % 2 * 2 + 1]);
#pragma unroll
    for (i32 c = 0; c < width / 8; c += 2) {
      u32 fb[4];
      load_transposed(fb, &b[at<width>(j * 8 + lane % 16, c + lane / 16)]);
#pragma unroll
      for (i32 i = 0; i < high; i++) {
        multiply_fragments(out[i][c], fw[i], fb);
        multiply_fragments(out[i][c + 1], fw[i], fb + 2);
      }
    }
  }
}

// put_head scales the warp's rows by factor[i][half] and writes them to one head of x, starting at `row`. The row
// stride of x is `step`.
template <i32 width, i32 high>
INLINE void put_head(float *x, i64 step, const Sums<high, width> &out, const float (&factor)[high][2],
                     i32 row, const Shape &s) {
#pragma unroll
  for (i32 i = 0; i < high; i++)
#pragma unroll
    for (i32 half = 0; half < 2; half++) {
      i32 r = row + i * 16 + half * 8 + thread() % 32 / 4;
      if (r >= s.t) continue;
#pragma unroll
      for (i32 c = 0; c < width / 8; c++)
        put(x + r * step, 0, c * 8 + thread() % 4 * 2, 1, s.size, out[i][c][half * 2] * factor[i][half],
            out[i][c][half * 2 + 1] * factor[i][half], 0);
    }
}

// hide sets masked scores to -inf: padding keys and, if causal, keys after the query. Rows are queries and columns are
// keys, or the reverse if of_keys. `row` and `column` are the warp's first row and column.
template <i32 high, i32 wide, bool of_keys>
INLINE void hide(Sums<high, wide> &scores, i32 row, i32 column, const Shape &s) {
  i32 last = of_keys ? row + 16 * high - 1 : column + wide - 1;
  if (last < s.t && (last <= (of_keys ? column : row) || !s.causal)) return;
  i32 me = late(thread());
#pragma unroll
  for (i32 i = 0; i < high; i++)
#pragma unroll
    for (i32 j = 0; j < wide / 8; j++)
#pragma unroll
      for (i32 e = 0; e < 4; e++) {
        i32 r = row + i * 16 + e / 2 * 8 + me % 32 / 4, c = column + j * 8 + me % 4 * 2 + e % 2;
        i32 key = of_keys ? r : c, query = of_keys ? c : r;
        if (key >= s.t || (key > query && s.causal)) scores[i][j][e] = from_bits(0xff800000);
      }
}

// row_max and row_sum reduce across the 4 threads that share a row.
INLINE float row_max(float v) {
  for (i32 mask = 1; mask < 4; mask *= 2) v = larger(v, from_bits(shuffle(bits(v), mask)));
  return v;
}
INLINE float row_sum(float v) {
  for (i32 mask = 1; mask < 4; mask *= 2) v += from_bits(shuffle(bits(v), mask));
  return v;
}

// In forward, a block of 4 warps handles 128 rows of one head and goes through the keys `wide` at a time. Each row
// keeps its highest score so far, and its sum and output relative to that score. Values are copied while the keys are
// in use, and keys while the values are in use.
template <i32 width, i32 wide>
INLINE void forward(float *y, float *stats, const u32x4 *q, const u32x4 *k, const u32x4 *v, const Shape &s,
                    u32x4 *own, u32x4 *keys, u32x4 *values) {
  constexpr i32 high = 2, chunks = width / 8;
  i32 k_head = block_x() / s.sharing;
  i32 first = (padded(s.t) / 128 - 1 - block_y()) * 128; // causal: the longest first
  i32 after = s.causal && first + 128 < s.t ? first + 128 : s.t;
  i32 row = first + thread() / 32 * 32, lane = thread() % 32;

  float out[high][width / 8][4] = {}, best[high][2], sum[high][2] = {};
  for (i32 i = 0; i < high * 2; i++) best[i / 2][i % 2] = from_bits(0xff800000);
  float step = s.scale * log2_e;
  copy_rows<width, 128>(own, q + packed_row(block_x(), first, s) * chunks);
  copy_rows<width, wide>(keys, k + packed_row(k_head, 0, s) * chunks);
  for (i32 j = 0; j < after; j += wide) {
    copy_wait<0>();
    sync(); // the keys have arrived, and the old values are no longer read
    copy_rows<width, wide>(values, v + packed_row(k_head, j, s) * chunks);
    Sums<high, wide> w;
    compare<width, high, wide>(w, own + (row - first) * chunks, keys);
    copy_wait<0>();
    sync(); // the values have arrived, and the keys are no longer read
    if (j + wide < after) copy_rows<width, wide>(keys, k + packed_row(k_head, j + wide, s) * chunks);

    hide<high, wide, false>(w, row, j, s);
#pragma unroll
    for (i32 i = 0; i < high; i++)
#pragma unroll
      for (i32 half = 0; half < 2; half++) {
        float most = best[i][half];
#pragma unroll
        for (i32 e = 0; e < wide / 4; e++) most = larger(most, w[i][e / 2][half * 2 + e % 2]);
        most = row_max(most);
        float shrink = power_of_2((best[i][half] - most) * step);
        best[i][half] = most;
        sum[i][half] *= shrink;
#pragma unroll
        for (i32 e = 0; e < width / 4; e++) out[i][e / 2][half * 2 + e % 2] *= shrink;
#pragma unroll
        for (i32 e = 0; e < wide / 4; e++) {
          float &x = w[i][e / 2][half * 2 + e % 2];
          x = power_of_2(fma(x, step, -most * step));
          sum[i][half] += x;
        }
      }
    mix<width, high, wide>(out, w, values);
  }

  i64 head = late(block_x());
  float factor[high][2];
#pragma unroll
  for (i32 i = 0; i < high; i++)
#pragma unroll
    for (i32 half = 0; half < 2; half++) {
      float l = row_sum(sum[i][half]);
      factor[i][half] = 1 / l;
      i32 r = row + i * 16 + half * 8 + lane / 4;
      if (r < s.t && lane % 4 == 0) {
        float *st = stats + (head * s.t + r) * 2;
        st[0] = best[i][half] * s.scale;
        st[1] = l;
      }
    }
  i64 c = (i64)s.heads * s.size;
  put_head<width, high>(y + head / s.heads * s.t * c + head % s.heads * s.size, c, out, factor, row, s);
}

// Row holds a row's scalars for the backward pass: p = 2^(scores * scale * log2_e - weight), ds = p * (dp - delta).
// Padding rows have infinite weight, so their p is 0.
typedef f32x2 Row; // weight, delta

// In backward, a block of 4 warps handles 64 * high queries of one head and goes through the keys `wide` at a time,
// prefetching the next ones. If of_keys, queries and keys swap roles. Let (a, b, da, db) be (q, k, dy, v), or (k, q, v,
// dy) if of_keys. Then both cases do the same work:
//
//	s = a b^T, dp = da db^T, gradient of a += ds b, and if of_keys, gradient of v += p dy
//
// If of_keys, the result is one query head's share of dk and dv. The gradients' rows are ld apart.
template <i32 width, i32 high, i32 wide, bool of_keys>
INLINE void backward(float *a_gradient, float *v_gradient, i64 ld, const u32x4 *a, const u32x4 *b, const u32x4 *da,
                     const u32x4 *db, const Row *rows, const Shape &s, u32x4 *own, u32x4 (*others)[2 * 8 * 32]) {
  static_assert(wide * width == 64 * 32, "the size of others");
  constexpr i32 chunks = width / 8, mine = 64 * high, size = mine * chunks;
  i32 first = (of_keys ? block_y() : padded(s.t) / mine - 1 - block_y()) * mine; // causal: the longest first
  i32 from = of_keys && s.causal ? first : 0, after = !of_keys && s.causal && first + mine < s.t ? first + mine : s.t;
  i32 k_head = block_x() / s.sharing, a_head = of_keys ? k_head : block_x(), b_head = of_keys ? block_x() : k_head;
  i64 to_db = db - b; // cheaper than a second pointer, as it is the same for all threads
  b += packed_row(b_head, from, s) * chunks;
  auto load = [&](i32 j) {
    u32x4 *to = others[(u32)j / wide % 2];
    if (j < after) {
      copy_rows<width, wide>(to, b);
      copy_rows<width, wide>(to + wide * chunks, b + to_db);
      b += wide * chunks;
    }
  };

  i32 lane = thread() % 32, top = thread() / 32 * 16 * high, row = first + top;
  Row mine_of[high][2];
  rows += packed_row(block_x(), 0, s);
  for (i32 i = 0; i < high * 2; i++) mine_of[i / 2][i % 2] = rows[row + i * 8 + lane / 4];
  float step = s.scale * log2_e;
  float out[high][width / 8][4] = {}, dv[high][width / 8][4] = {};
  copy_rows<width, mine>(own, a + packed_row(a_head, first, s) * chunks);
  copy_rows<width, mine>(own + size, da + packed_row(a_head, first, s) * chunks);
  load(from);
  for (i32 j = from; j < after; j += wide) {
    copy_wait<0>();
    sync(); // these rows have arrived, and the previous ones are no longer read
    load(j + wide);
    const u32x4 *other = others[(u32)j / wide % 2];
    Sums<high, wide> p, ds;
    compare<width, high, wide>(p, own + top * chunks, other);
    hide<high, wide, of_keys>(p, row, j, s);
    compare<width, high, wide>(ds, own + size + top * chunks, other + wide * chunks);
#pragma unroll
    for (i32 e = 0; e < wide / 4; e++) {
      Row theirs = of_keys ? rows[j + e / 2 * 8 + lane % 4 * 2 + e % 2] : Row{};
#pragma unroll
      for (i32 i = 0; i < high * 2; i++) {
        Row of = of_keys ? theirs : mine_of[i / 2][i % 2];
        float &x = p[i / 2][e / 2][i % 2 * 2 + e % 2], &dx = ds[i / 2][e / 2][i % 2 * 2 + e % 2];
        x = power_of_2(fma(x, step, -of.x));
        dx = x * (dx - of.y);
      }
    }
    mix<width, high, wide>(out, ds, other);
    if (of_keys) mix<width, high, wide>(dv, p, other + wide * chunks);
  }

  i32 head = late(block_x());
  i64 to = head / s.heads * (s.t * ld) + head % s.heads * s.size;
  float scale[high][2], one[high][2];
  for (i32 i = 0; i < high * 2; i++) scale[i / 2][i % 2] = s.scale, one[i / 2][i % 2] = 1;
  put_head<width, high>(a_gradient + to, ld, out, scale, row, s);
  if (of_keys) put_head<width, high>(v_gradient + to, ld, dv, one, row, s);
}

} // namespace fast_attention

// Packs all heads of x (b, t, heads, size), whose rows are ld apart. Blocks are (b * heads, padded t / 128).
KERNEL(256, fast_pack_heads, u32x4 *packed, const float *x, i64 ld, i32 t, i32 heads, i32 size, i32 width) {
  i32 chunks = width / 8, top = block_y() * 128;
  x += block_x() / heads * (t * ld) + block_x() % heads * size;
  packed += ((i64)block_x() * fast_attention::padded(t) + top) * chunks;
  for (i32 i = thread(); i < 128 * chunks; i += 256) {
    i32 row = i / chunks, chunk = i % chunks;
    packed[row * chunks + (chunk ^ (row & 7))] = rounded(x + (top + row) * ld + chunk * 8, 1,
                                                         top + row < t ? size - chunk * 8 : 0);
  }
}

// Computes each Row from stats (m, l) and delta = dy . y, with one warp per row. Blocks are (b * heads, padded t / 8).
KERNEL(256, fast_attention_rows, f32x2 *rows, const float *dy, const float *y, const float *stats, i32 t,
       i32 heads, i32 size) {
  i32 row = block_y() * 8 + thread() / 32, lane = thread() % 32;
  i64 head = block_x(), c = (i64)heads * size, at = (head / heads * t + row) * c + head % heads * size;
  float delta = 0, weight = from_bits(0x7f800000);
  if (row < t) {
    for (i32 i = lane; i < size; i += 32) delta += dy[at + i] * y[at + i];
    const float *st = stats + (head * t + row) * 2;
    weight = st[0] * fast_attention::log2_e + logarithm_to_2(st[1]);
  }
  for (i32 mask = 1; mask < 32; mask *= 2) delta += from_bits(shuffle(bits(delta), mask));
  if (lane == 0) rows[head * fast_attention::padded(t) + row] = {weight, delta};
}

// Blocks are (b * heads, padded t / 128). Heads of up to 64 or 128 elements.
KERNEL(128, fast_attention_64, float *y, float *stats, const u32x4 *q, const u32x4 *k, const u32x4 *v, i32 t,
       i32 heads, i32 size, i32 sharing, i32 causal, float scale) {
  SHARED u32x4 own[128 * 8];
  SHARED u32x4 keys[64 * 8];
  SHARED u32x4 values[64 * 8];
  fast_attention::forward<64, 64>(y, stats, q, k, v, {t, heads, size, sharing, causal, scale}, own, keys, values);
}
KERNEL(128, fast_attention_128, float *y, float *stats, const u32x4 *q, const u32x4 *k, const u32x4 *v, i32 t,
       i32 heads, i32 size, i32 sharing, i32 causal, float scale) {
  SHARED u32x4 own[128 * 16];
  SHARED u32x4 keys[32 * 16];
  SHARED u32x4 values[32 * 16];
  fast_attention::forward<128, 32>(y, stats, q, k, v, {t, heads, size, sharing, causal, scale}, own, keys, values);
}

// Blocks are (b * heads, padded t / 128), or / 64 for the wide heads.
#define BACKWARD(name, width, high, wide, of_keys)                                                               \
  KERNEL(128, name, float *a_gradient, float *v_gradient, i64 ld, const u32x4 *a, const u32x4 *b,                \
         const u32x4 *da, const u32x4 *db, const f32x2 *rows, i32 t, i32 heads, i32 size, i32 sharing,           \
         i32 causal, float scale) {                                                                              \
    SHARED u32x4 own[2 * 64 * 16];                                                                               \
    SHARED u32x4 others[2][2 * 8 * 32];                                                                          \
    fast_attention::backward<width, high, wide, of_keys>(a_gradient, v_gradient, ld, a, b, da, db, rows,         \
                                                         {t, heads, size, sharing, causal, scale}, own, others); \
  }
BACKWARD(fast_attention_dq_64, 64, 2, 32, false)
BACKWARD(fast_attention_dq_128, 128, 1, 16, false)
BACKWARD(fast_attention_dkv_64, 64, 2, 32, true)
BACKWARD(fast_attention_dkv_128, 128, 1, 16, true)

// Adds up the query heads' shares (n / size, sharing, size) of dk or dv, in order.
KERNEL(256, fast_add_heads, float *x, const float *shares, i64 n, i32 sharing, i32 size) {
  each(n, [=](i64 i) {
    const float *share = shares + i / size * sharing * size + i % size;
    float sum = 0;
    for (i32 h = 0; h < sharing; h++) sum += share[h * size];
    return sum;
  }, [=](i64 i, float sum) { x[i] = sum; });
}
