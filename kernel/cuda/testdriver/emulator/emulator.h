// emulator.h: the primitives of kernels/gpu.h for a CPU. emulator.cc says how threads become fibers.
//
// Code that works only by luck on a GPU fails here. Shared memory holds garbage when a block starts, and so does a
// copy's target until it is waited for. The order of threads depends on a seed. A launch fails with a message if only
// some threads reach a barrier or a warp-wide primitive.
#pragma once
#include "library.h"

#include <utility>

namespace emulator {

extern Place here; // of the running thread

template <auto kernel> struct Entry;
template <class... A, void (*kernel)(A...)> struct Entry<kernel> {
  static constexpr u32 sizes[sizeof...(A) + 1] = {sizeof(A)...};
  template <unsigned long... i> static void apply(void **p, std::index_sequence<i...>) {
    kernel(*static_cast<A *>(p[i])...);
  }
  static void call(void **p) { apply(p, std::index_sequence_for<A...>()); }
  Kernel registered;
  Entry(const char *name, i32 threads) : registered{name, threads, call, sizes, sizeof...(A), Kernel::first} {
    Kernel::first = &registered;
  }
};

// spoil fills a shared variable with garbage when the first thread of a block reaches its declaration.
void spoil(void *variable, u64 bytes, u64 &block);
extern u64 block_number;

} // namespace emulator

#define KERNEL(threads, name, ...) \
  static void name(__VA_ARGS__);   \
  static emulator::Entry<name> kernel_##name(#name, threads); \
  static void name(__VA_ARGS__)
#define KERNEL_BESIDE(blocks, threads, name, ...) KERNEL(threads, name, __VA_ARGS__)
#define INLINE static inline __attribute__((always_inline))

// Each core has its own copy of this library, so shared memory can be plain static variables. The build inserts
// SPOIL(name); after each declaration.
#define SHARED static
#define SPOIL(name)           \
  static u64 spoiled_##name; \
  if (spoiled_##name != emulator::block_number) emulator::spoil(&name, sizeof name, spoiled_##name)

INLINE i32 thread() { return emulator::here.thread; }
INLINE i32 threads() { return emulator::here.threads; }
INLINE i32 block_x() { return emulator::here.block_x; }
INLINE i32 block_y() { return emulator::here.block_y; }
INLINE i32 block_z() { return emulator::here.block_z; }
INLINE i32 blocks_x() { return emulator::here.blocks_x; }

void sync();
u32 shuffle(u32 v, i32 mask);

INLINE u32 bits(float x) { u32 r; __builtin_memcpy(&r, &x, 4); return r; }
INLINE float from_bits(u32 x) { float r; __builtin_memcpy(&r, &x, 4); return r; }
INLINE float fma(float a, float b, float c) { return __builtin_fmaf(a, b, c); }
INLINE float larger(float a, float b) { return __builtin_fmaxf(a, b); }
INLINE float power_of_2(float x) { return __builtin_exp2f(x); }
INLINE float logarithm_to_2(float x) { return __builtin_log2f(x); }
INLINE float root(float x) { return __builtin_sqrtf(x); }
INLINE i32 late(i32 x) { return x; }
INLINE u64 mul_high(u64 a, u64 b) { return (unsigned __int128)a * b >> 64; }

INLINE void atomic_add(u32 *p, u32 v) { __atomic_fetch_add(p, v, __ATOMIC_RELAXED); }
INLINE u64 atomic_fetch_add(u64 *p, u64 v) { return __atomic_fetch_add(p, v, __ATOMIC_RELAXED); }
INLINE void atomic_max(u32 *p, u32 v) {
  u32 old = __atomic_load_n(p, __ATOMIC_RELAXED);
  while (old < v && !__atomic_compare_exchange_n(p, &old, v, true, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {}
}

void copy_async(void *shared, const void *global);
template <i32 n> INLINE void copy_async_all(u32x4 *shared, const u32x4 *global) {
  for (i32 i = thread(); i < n * threads(); i += threads()) copy_async(shared + i, global + i);
}
void copy_async_word(void *shared, const void *global);
void copy_commit();
void copy_wait_for(u32 commits);
template <i32 n> INLINE void copy_wait() { copy_wait_for(n); }

u32 bf16_pair(float a, float b);
void load_fragments(u32 *r, const void *row);
void load_transposed(u32 *r, const void *row);
void multiply_fragments(float *d, const u32 *a, const u32 *b);
