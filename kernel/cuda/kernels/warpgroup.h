// warpgroup.h: extends gpu.h with primitives that only GPUs of compute capability 9.0 have (sm_90a).
#pragma once
#include "gpu.h"

#if defined(__CUDA__) || defined(__CUDACC__) || defined(__CUDACC_RTC__)

// Declares n elements of dynamic shared memory, which the launch must provide. It may exceed SHARED's 48 KiB limit.
#define LAUNCHED_SHARED(type, name, n) extern __shared__ __attribute__((aligned(1024))) type name[]

// Products by a warpgroup (4 warps). They read shared memory asynchronously, so threads must first publish their writes
// with publish_shared and then sync. Call multiply_begin before the first product, and again after any other use of its
// sums. multiply_commit closes a group of products, and multiply_wait<n> waits until at most n groups are still
// running. Don't touch the sums or operands of a running group.
INLINE void publish_shared() { asm volatile("fence.proxy.async.shared::cta;" ::: "memory"); }
INLINE void multiply_begin() { asm volatile("wgmma.fence.sync.aligned;" ::: "memory"); }
INLINE void multiply_commit() { asm volatile("wgmma.commit_group.sync.aligned;" ::: "memory"); }
template <i32 n> INLINE void multiply_wait() { asm volatile("wgmma.wait_group.sync.aligned %0;" ::"n"(n) : "memory"); }
// operand returns a descriptor for rows of 64 bf16 in shared memory that all cover the same range of k. Row r starts at
// byte 128 * r and uses the "128-byte swizzle": bits 4 to 6 of an address are xored with bits 7 to 9. p may point into
// the first row, at the first k. Adding n to the descriptor advances it by 16 * n bytes.
INLINE u32 operand(const void *p) { return (shared_address(p) & 0x3ffff) >> 4 | 1 << 16; }
// d (64x256, float) += a (64x16) * b (256x16)^T. Each warp has 16 rows of d, in 8-column fragments laid out as for
// multiply_fragments.
#define GPU_SUMS(i) "+f"(d[i]), "+f"(d[i + 1]), "+f"(d[i + 2]), "+f"(d[i + 3]), \
                    "+f"(d[i + 4]), "+f"(d[i + 5]), "+f"(d[i + 6]), "+f"(d[i + 7])
INLINE void multiply_operands(float *d, u32 a, u32 b) {
  const i32 eight_rows = 1024 / 16, swizzle = 1 << 30; // the upper half of descriptors
  asm volatile(
      "{ .reg .b64 a, b; mov.b64 a, {%128, %130}; mov.b64 b, {%129, %130}; "
      "wgmma.mma_async.sync.aligned.m64n256k16.f32.bf16.bf16 "
      "{%0, %1, %2, %3, %4, %5, %6, %7, %8, %9, %10, %11, %12, %13, %14, %15, "
      "%16, %17, %18, %19, %20, %21, %22, %23, %24, %25, %26, %27, %28, %29, %30, %31, "
      "%32, %33, %34, %35, %36, %37, %38, %39, %40, %41, %42, %43, %44, %45, %46, %47, "
      "%48, %49, %50, %51, %52, %53, %54, %55, %56, %57, %58, %59, %60, %61, %62, %63, "
      "%64, %65, %66, %67, %68, %69, %70, %71, %72, %73, %74, %75, %76, %77, %78, %79, "
      "%80, %81, %82, %83, %84, %85, %86, %87, %88, %89, %90, %91, %92, %93, %94, %95, "
      "%96, %97, %98, %99, %100, %101, %102, %103, %104, %105, %106, %107, %108, %109, %110, %111, "
      "%112, %113, %114, %115, %116, %117, %118, %119, %120, %121, %122, %123, %124, %125, %126, %127}, "
      "a, b, 1, 1, 1, 0, 0; }"
      : GPU_SUMS(0), GPU_SUMS(8), GPU_SUMS(16), GPU_SUMS(24), GPU_SUMS(32), GPU_SUMS(40), GPU_SUMS(48), GPU_SUMS(56),
        GPU_SUMS(64), GPU_SUMS(72), GPU_SUMS(80), GPU_SUMS(88), GPU_SUMS(96), GPU_SUMS(104), GPU_SUMS(112),
        GPU_SUMS(120)
      : "r"(a), "r"(b), "n"(eight_rows | swizzle) : "memory");
}

#else
#include "../testdriver/emulator/warpgroup.h" // the same primitives for a CPU
#endif
