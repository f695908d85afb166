// warp.cc: the primitives that all lanes of a warp run together.
#include "block.h"

#include <cstring>

using emulator::lanes;
using emulator::together;

namespace {

struct Shuffle {
  u32 value, result;
  i32 mask;
};

void shuffle_all(void **operands) {
  auto lane = reinterpret_cast<Shuffle **>(operands);
  for (i32 i = 0; i < lanes; i++) lane[i]->result = lane[(i ^ lane[i]->mask) % lanes]->value;
}

// The row address that a lane supplies, and its part of the four 8x8 matrices.
struct Load {
  const bf16 *row;
  u32 *r;
};

void load_all(void **operands) {
  auto lane = reinterpret_cast<Load **>(operands);
  for (i32 i = 0; i < lanes; i++)
    for (i32 m = 0; m < 4; m++) memcpy(&lane[i]->r[m], lane[m * 8 + i / 4]->row + i % 4 * 2, 4);
}

void load_all_transposed(void **operands) {
  auto lane = reinterpret_cast<Load **>(operands);
  for (i32 i = 0; i < lanes; i++)
    for (i32 m = 0; m < 4; m++) {
      Load **row = lane + m * 8 + i % 4 * 2;
      lane[i]->r[m] = row[0]->row[i / 4] | u32(row[1]->row[i / 4]) << 16;
    }
}

struct Multiply {
  float *d;
  const u32 *a, *b;
};

float low(u32 pair) { return from_bits(pair << 16); }
float high(u32 pair) { return from_bits(pair & 0xffff0000); }

// In each 8x8 matrix, lane i holds two elements of row i / 4, starting at 2 * (i % 4). b is column-major, so there they
// belong to column i / 4.
void multiply_all(void **operands) {
  auto lane = reinterpret_cast<Multiply **>(operands);
  typedef float Row __attribute__((vector_size(32)));
  float a[16][16];
  Row b[16];
  for (i32 i = 0; i < lanes; i++) {
    i32 row = i / 4, pair = i % 4 * 2;
    for (i32 m = 0; m < 4; m++) {
      float *two = &a[row + m % 2 * 8][pair + m / 2 * 8];
      two[0] = low(lane[i]->a[m]), two[1] = high(lane[i]->a[m]);
    }
    for (i32 m = 0; m < 2; m++)
      b[pair + m * 8][row] = low(lane[i]->b[m]), b[pair + m * 8 + 1][row] = high(lane[i]->b[m]);
  }
  for (i32 i = 0; i < 16; i++) {
    Row sum = {};
    for (i32 k = 0; k < 16; k++) sum += a[i][k] * b[k];
    for (i32 j = 0; j < 8; j++) lane[i % 8 * 4 + j / 2]->d[i / 8 * 2 + j % 2] += sum[j];
  }
}

} // namespace

u32 shuffle(u32 v, i32 mask) {
  Shuffle s{v, 0, mask};
  together(shuffle_all, &s);
  return s.result;
}

u32 bf16_pair(float a, float b) {
  auto round = [](float x) { return x != x ? 0x7fff : (bits(x) + 0x7fff + (bits(x) >> 16 & 1)) >> 16; };
  return round(a) | round(b) << 16;
}

void load_fragments(u32 *r, const void *row) {
  Load l{static_cast<const bf16 *>(row), r};
  together(load_all, &l);
}

void load_transposed(u32 *r, const void *row) {
  Load l{static_cast<const bf16 *>(row), r};
  together(load_all_transposed, &l);
}

void multiply_fragments(float *d, const u32 *a, const u32 *b) {
  Multiply m{d, a, b};
  together(multiply_all, &m);
}
