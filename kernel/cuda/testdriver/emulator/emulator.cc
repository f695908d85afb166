// emulator.cc: runs a block of threads on one thread of the CPU.
//
// One stack runs the block's threads to completion, one after another. When a thread has to wait, its stack is parked
// and another stack takes over. So a kernel without barriers is a plain loop, and a kernel with barriers has one stack
// per thread.
#include "block.h"
#include "order.h"
#include "stacks.h"

namespace emulator {

Place here;
Kernel *Kernel::first;

namespace {

// A waiting thread. The struct lives on that thread's stack.
struct Waiting {
  void *stack;
  i32 thread;
  Waiting *next;
};

struct Warp {
  void (*primitive)(void **operands); // the primitive that its lanes are waiting at
  i32 arrived;
  Waiting *waiting;
};
void *operands[most_threads / lanes][lanes]; // for each warp's current primitive

struct Block {
  Order order;
  Waiting *ready;   // runnable threads, last in first out
  Waiting *at_sync;
  i32 arrived, ended;
  Warp warps[most_threads / lanes];
};

const Kernel *kernel;
void **arguments;
Block block;
void *home; // the stack that called run
const char *failure;

void run_threads(i32 stack);

// next_stack returns the stack to switch to: a runnable thread's, or a new one for a thread that hasn't started.
void *next_stack() {
  if (Waiting *w = block.ready) {
    block.ready = w->next;
    return w->stack;
  }
  if (block.order.more()) return stacks::start(run_threads);
  if (block.arrived == 0) fail("lanes of a warp wait for others, which have ended or wait at sync");
  fail(block.ended > 0 ? "threads wait at sync for others that have ended" :
       "threads wait at sync for others that wait for lanes of their warp");
}

// run_threads is the entry point of every stack.
void run_threads(i32 stack) {
  while (block.order.more()) {
    here.thread = block.order.next();
    kernel->call(arguments);
    block.ended++;
  }
  stacks::give_back(stack);
  stacks::leave(block.ended == here.threads ? home : next_stack());
}

void wait(Waiting *&queue) {
  Waiting me{nullptr, here.thread, queue};
  queue = &me;
  switch_stack(&me.stack, next_stack());
  here.thread = me.thread;
}

void wake(Waiting *&queue) {
  while (Waiting *w = queue) {
    queue = w->next;
    w->next = block.ready;
    block.ready = w;
  }
}

const char *run(const Kernel *k, void **a, Place *place, u32 seed) {
  kernel = k, arguments = a, here = *place;
  block = Block();
  block.order = Order(here, seed);
  failure = nullptr;
  stacks::forget();
  spoil_shared();
  forget_products();
  switch_stack(&home, next_stack());
  *place = here;
  return failure;
}

} // namespace

void fail(const char *why) {
  failure = why;
  stacks::leave(home);
}

void together(void (*primitive)(void **operands), void *operand) {
  Warp &warp = block.warps[here.thread / lanes];
  if (warp.arrived == 0) warp.primitive = primitive;
  if (warp.primitive != primitive) fail("lanes of a warp are at different primitives");
  void **all = operands[here.thread / lanes];
  all[here.thread % lanes] = operand;
  if (++warp.arrived < lanes) return wait(warp.waiting);
  warp.arrived = 0;
  primitive(all);
  wake(warp.waiting);
}

} // namespace emulator

void sync() {
  using namespace emulator;
  if (++block.arrived < here.threads) return wait(block.at_sync);
  block.arrived = 0;
  wake(block.at_sync);
}

extern "C" __attribute__((visibility("default"))) const emulator::Library emulator_library =
    {&emulator::Kernel::first, emulator::run, emulator::fail};
