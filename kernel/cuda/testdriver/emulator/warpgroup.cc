// warpgroup.cc: products that read directly from shared memory, following the PTX ISA's chapter on wgmma.
//
// A GPU may run a product at any time between its start and the wait for it. Here it runs as late as possible, which
// exposes operands that are changed too early and sums that are read without a wait. Each thread computes its own sums.
#include "../../kernels/warpgroup.h"
#include "block.h"

using emulator::fail;
using emulator::here;

namespace {

char *launched_shared; // operands are relative to it

struct Product {
  float *d;
  u32 a, b;
  u32 commit; // counts the thread's commits before it
};

// The products that a thread has started but not waited for.
struct Pending {
  Product products[64];
  i32 count;
  u32 commits;
  bool begun; // since the last wait
} pending[emulator::most_threads];

bool used; // whether this block has used `pending`

// fetch gets 16 elements of a row of an operand: rows lie 128 bytes apart, and their pieces of 16 bytes are swizzled.
void fetch(float *to, u32 operand, i32 row) {
  for (i32 piece = 0; piece < 2; piece++) {
    u32 at = ((operand & 0x3fff) << 4) + row * 128 + piece * 16;
    auto from = reinterpret_cast<const bf16 *>(launched_shared + (at ^ (at >> 7 & 7) << 4));
    for (i32 k = 0; k < 8; k++) to[piece * 8 + k] = from_bits((u32)from[k] << 16);
  }
}

// Four separate sums let the CPU use vector additions.
float dot(const float *a, const float *b) {
  float sum[4] = {};
  for (i32 k = 0; k < 16; k += 4)
    for (i32 i = 0; i < 4; i++) sum[i] += a[k + i] * b[k + i];
  return (sum[0] + sum[1]) + (sum[2] + sum[3]);
}

void multiply(const Product &p) {
  i32 lane = here.thread % 32, top = here.thread % 128 / 32 * 16 + lane / 4;
  float a[2][16], b[16];
  for (i32 half = 0; half < 2; half++) fetch(a[half], p.a, top + half * 8);
  for (i32 j = 0; j < 64; j++) {
    fetch(b, p.b, j / 2 * 8 + lane % 4 * 2 + j % 2);
    for (i32 half = 0; half < 2; half++) p.d[j / 2 * 4 + half * 2 + j % 2] += dot(a[half], b);
  }
}

} // namespace

void emulator::forget_products() {
  if (!used) return;
  for (Pending &p : pending) p.count = p.commits = 0;
  used = false;
}

void emulator::use_launched_shared(void *start, u64 bytes) {
  if (here.launched_shared < bytes) fail("the launch gives the block less shared memory than the kernel uses");
  launched_shared = static_cast<char *>(start);
}

void multiply_begin() { pending[here.thread].begun = true; }
void multiply_commit() { pending[here.thread].commits++; }

u32 operand(const void *p) {
  return (static_cast<const char *>(p) - launched_shared) >> 4 | 1 << 16;
}

void multiply_operands(float *d, u32 a, u32 b) {
  Pending &p = pending[here.thread];
  if (!p.begun) fail("a product of a warpgroup without multiply_begin");
  if (emulator::unpublished) fail("a product of a warpgroup before all threads have published what they copied");
  if (p.count == 64) fail("a thread has more than 64 products under way");
  p.products[p.count++] = {d, a, b, p.commits};
  used = true;
}

void multiply_wait_for(i32 commits) {
  Pending &p = pending[here.thread];
  i32 done = 0;
  for (; done < p.count && i32(p.commits - p.products[done].commit) > commits; done++) multiply(p.products[done]);
  for (i32 i = done; i < p.count; i++) p.products[i - done] = p.products[i];
  p.count -= done;
  p.begun = false;
}
