// block.h: the state of a running block that the primitives need.
#pragma once
#include "../../kernels/gpu.h"

namespace emulator {

constexpr i32 most_threads = 1024, lanes = 32; // of a block, of a warp

// fail ends the launch.
[[noreturn]] void fail(const char *why);

// together runs a warp-wide primitive. Each lane supplies an operand, and the last lane to arrive runs it.
void together(void (*primitive)(void **operands), void *operand);

// forget_products drops the products that the previous block started but never waited for.
void forget_products();

// unpublished counts the threads with copies that warpgroup products may not see yet.
extern u32 unpublished;

// spoil_shared makes shared memory garbage for the next block.
void spoil_shared();

} // namespace emulator
