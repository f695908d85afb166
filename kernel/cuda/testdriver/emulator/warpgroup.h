// warpgroup.h: the primitives of kernels/warpgroup.h for a CPU.
#pragma once

#define LAUNCHED_SHARED(type, name, n) \
  alignas(1024) static type name[n];   \
  SPOIL(name);                         \
  emulator::use_launched_shared(name, sizeof name)

void publish_shared();
void multiply_begin();
void multiply_commit();
void multiply_wait_for(i32 commits);
template <i32 n> INLINE void multiply_wait() { multiply_wait_for(n); }
u32 operand(const void *p);
void multiply_operands(float *d, u32 a, u32 b);

namespace emulator {
void use_launched_shared(void *start, u64 bytes);
}
