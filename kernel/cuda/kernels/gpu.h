// gpu.h: the primitives that kernels are written with, so that one source works with three compilers:
//
//   clang    makes the PTX that the program embeds, without any CUDA SDK
//   NVRTC    is a second opinion on the same source
//   g++      makes the kernels of testdriver, which runs them on a CPU
//
// Arithmetic follows IEEE 754. Fusing is off in all three compilers, so a*b + c rounds twice and fma(a, b, c) once.
// Products in a chain are always written as fma. Division and square root are correctly rounded.
#pragma once

typedef int i32;
typedef unsigned int u32;
typedef long long i64;
typedef unsigned long long u64;
typedef unsigned short bf16; // the bit pattern
struct alignas(8) f32x2 { float x, y; };
struct alignas(16) f32x4 { float x, y, z, w; };
struct alignas(16) u32x4 { u32 x, y, z, w; };

#if defined(__CUDA__) || defined(__CUDACC__) || defined(__CUDACC_RTC__)

#if defined(__clang__) && !defined(__CUDACC_RTC__)
#define __global__ __attribute__((global))
#define __device__ __attribute__((device))
#define __shared__ __attribute__((shared))
#define __launch_bounds__(...) __attribute__((launch_bounds(__VA_ARGS__)))
#define GPU_SREG(clang, nvrtc) clang
#else
#define GPU_SREG(clang, nvrtc) nvrtc
#endif

// KERNEL(threads, name, parameters...) { body } defines a kernel with the given threads per block. Parameters may be
// pointers, i32, u32, i64, u64 and float. Launches have one dimension of threads and up to three of blocks.
#define KERNEL(threads, name, ...) KERNEL_BESIDE(1, threads, name, __VA_ARGS__)
// KERNEL_BESIDE(blocks, ...) also limits registers so that this many blocks fit on a multiprocessor at once. Without an
// explicit number, ptxas serialises loads to save registers and fit more blocks.
#define KERNEL_BESIDE(blocks, threads, name, ...) \
  extern "C" __global__ void __launch_bounds__(threads, blocks) name(__VA_ARGS__)
#define INLINE static __device__ inline __attribute__((always_inline))
#define SHARED __shared__

INLINE i32 thread() { return GPU_SREG(__nvvm_read_ptx_sreg_tid_x(), threadIdx.x); }
INLINE i32 threads() { return GPU_SREG(__nvvm_read_ptx_sreg_ntid_x(), blockDim.x); }
INLINE i32 block_x() { return GPU_SREG(__nvvm_read_ptx_sreg_ctaid_x(), blockIdx.x); }
INLINE i32 block_y() { return GPU_SREG(__nvvm_read_ptx_sreg_ctaid_y(), blockIdx.y); }
INLINE i32 block_z() { return GPU_SREG(__nvvm_read_ptx_sreg_ctaid_z(), blockIdx.z); }
INLINE i32 blocks_x() { return GPU_SREG(__nvvm_read_ptx_sreg_nctaid_x(), gridDim.x); }

// sync is a barrier for the block's threads. Afterwards they see each other's writes.
INLINE void sync() { asm volatile("bar.sync 0;" ::: "memory"); }
// shuffle returns v from the thread in lane (this lane ^ mask). All 32 threads of the warp must call it.
INLINE u32 shuffle(u32 v, i32 mask) {
  u32 r;
  asm volatile("shfl.sync.bfly.b32 %0, %1, %2, 31, 0xffffffff;" : "=r"(r) : "r"(v), "r"(mask));
  return r;
}

// These avoid asm, because clang doesn't transform loops that contain it.
INLINE u32 bits(float x) { return GPU_SREG(__builtin_bit_cast(u32, x), __float_as_uint(x)); }
INLINE float from_bits(u32 x) { return GPU_SREG(__builtin_bit_cast(float, x), __uint_as_float(x)); }
INLINE float fma(float a, float b, float c) { return GPU_SREG(__builtin_fmaf(a, b, c), __fmaf_rn(a, b, c)); }
// larger ignores a NaN operand.
INLINE float larger(float a, float b) { float r; asm("max.f32 %0, %1, %2;" : "=f"(r) : "f"(a), "f"(b)); return r; }
INLINE float root(float x) { float r; asm("sqrt.rn.f32 %0, %1;" : "=f"(r) : "f"(x)); return r; }

// late returns x, but stops the compiler from precomputing values derived from it and keeping them in registers.
INLINE i32 late(i32 x) { asm volatile("" : "+r"(x)); return x; }

// High half of the unsigned product.
INLINE u64 mul_high(u64 a, u64 b) { u64 r; asm("mul.hi.u64 %0, %1, %2;" : "=l"(r) : "l"(a), "l"(b)); return r; }

// Atomic operations on global memory. Integers only, so that results don't depend on the order.
INLINE void atomic_add(u32 *p, u32 v) { asm volatile("red.global.add.u32 [%0], %1;" ::"l"(p), "r"(v) : "memory"); }
INLINE void atomic_max(u32 *p, u32 v) { asm volatile("red.global.max.u32 [%0], %1;" ::"l"(p), "r"(v) : "memory"); }
INLINE u64 atomic_fetch_add(u64 *p, u64 v) {
  u64 r;
  asm volatile("atom.global.add.u64 %0, [%1], %2;" : "=l"(r) : "l"(p), "l"(v) : "memory");
  return r;
}

// Asynchronous 16-byte copies from global to shared memory (sm_80). copy_commit closes a group of copies, and
// copy_wait<n> waits for all but the latest n groups. Other threads see the data after the next sync.
INLINE u32 shared_address(const void *p) {
  return GPU_SREG((u32)(u64)(__attribute__((address_space(3))) const char *)p, __cvta_generic_to_shared(p));
}
INLINE void copy_async(void *shared, const void *global) {
  asm volatile("cp.async.cg.shared.global [%0], [%1], 16;" ::"r"(shared_address(shared)), "l"(global) : "memory");
}
// copy_async_all copies one contiguous range with n * 16 bytes per thread. In each step a warp copies adjacent chunks,
// at offsets small enough to be immediate operands.
template <i32 n, i32 at = 0> INLINE void copy_async_from(u32 shared, const void *global) {
  asm volatile("cp.async.cg.shared.global [%0 + %2], [%1 + %2], 16;" ::"r"(shared), "l"(global), "n"(at) : "memory");
  if constexpr (n > 1) copy_async_from<n - 1, at + 512>(shared, global);
}
template <i32 n> INLINE void copy_async_all(u32x4 *shared, const u32x4 *global) {
  i32 first = thread() / 32 * 32 * n + thread() % 32;
  copy_async_from<n>(shared_address(shared + first), global + first);
}
// copy_async_word copies 4 bytes. Before sm_80 it is a load and a store, which leave nothing to wait for.
#if __CUDA_ARCH__ >= 800
INLINE void copy_async_word(void *shared, const void *global) {
  asm volatile("cp.async.ca.shared.global [%0], [%1], 4;" ::"r"(shared_address(shared)), "l"(global) : "memory");
}
INLINE void copy_commit() { asm volatile("cp.async.commit_group;" ::: "memory"); }
template <int n> INLINE void copy_wait() { asm volatile("cp.async.wait_group %0;" ::"n"(n) : "memory"); }
#else
INLINE void copy_async_word(void *shared, const void *global) { *(float *)shared = *(const float *)global; }
INLINE void copy_commit() {}
template <int n> INLINE void copy_wait() {}
#endif

// Fragment loads for tensor cores (sm_80). A warp loads four 8x8 bf16 matrices, and r[i] is this thread's part of
// matrix i. Each thread supplies the address of one row, eight threads per matrix. load_transposed transposes each
// matrix.
INLINE void load_fragments(u32 *r, const void *row) {
  asm volatile("ldmatrix.sync.aligned.m8n8.x4.shared.b16 {%0,%1,%2,%3}, [%4];"
               : "=r"(r[0]), "=r"(r[1]), "=r"(r[2]), "=r"(r[3]) : "r"(shared_address(row)) : "memory");
}
INLINE void load_transposed(u32 *r, const void *row) {
  asm volatile("ldmatrix.sync.aligned.m8n8.x4.trans.shared.b16 {%0,%1,%2,%3}, [%4];"
               : "=r"(r[0]), "=r"(r[1]), "=r"(r[2]), "=r"(r[3]) : "r"(shared_address(row)) : "memory");
}
// bf16_pair rounds two floats to nearest even; the first is the lower half.
INLINE u32 bf16_pair(float a, float b) {
  u32 r;
  asm("cvt.rn.bf16x2.f32 %0, %1, %2;" : "=r"(r) : "f"(b), "f"(a));
  return r;
}
// Approximations with a relative error of about 2^-22, only for kernels named fast_*.
INLINE float power_of_2(float x) { float r; asm("ex2.approx.ftz.f32 %0, %1;" : "=f"(r) : "f"(x)); return r; }
INLINE float logarithm_to_2(float x) { float r; asm("lg2.approx.ftz.f32 %0, %1;" : "=f"(r) : "f"(x)); return r; }
// d (16x8, float) += a (16x16) * b (16x8), bf16.
INLINE void multiply_fragments(float *d, const u32 *a, const u32 *b) {
  asm volatile("mma.sync.aligned.m16n8k16.row.col.f32.bf16.bf16.f32 "
               "{%0,%1,%2,%3}, {%4,%5,%6,%7}, {%8,%9}, {%0,%1,%2,%3};"
               : "+f"(d[0]), "+f"(d[1]), "+f"(d[2]), "+f"(d[3])
               : "r"(a[0]), "r"(a[1]), "r"(a[2]), "r"(a[3]), "r"(b[0]), "r"(b[1]));
}

#else
#include "../testdriver/emulator/emulator.h" // the same primitives for a CPU
#endif
