// stacks.h: one stack for each waiting thread of a block. The next block reuses them.
#pragma once
#include "block.h"
#include "switch.h"

namespace emulator::stacks {

// start prepares a free stack to run life(its number), which must not return.
void *start(void (*life)(i32 stack));
// give_back frees a stack, even one that the caller is still running on.
void give_back(i32 stack);
// forget makes all stacks free.
void forget();

// leave switches to another stack and never returns.
[[noreturn]] inline void leave(void *to) {
  void *nobody;
  switch_stack(&nobody, to);
  __builtin_unreachable();
}

} // namespace emulator::stacks
