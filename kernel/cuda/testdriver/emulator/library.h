// library.h: the interface between the driver and kernels.so.
#pragma once

namespace emulator {

// A thread's position in a launch.
struct Place {
  int thread, threads, block_x, block_y, block_z, blocks_x;
  unsigned launched_shared; // bytes of shared memory that the launch adds
};

// A kernel, as KERNEL registers it.
struct Kernel {
  const char *name;
  int threads; // maximum per block
  void (*call)(void **arguments);
  const unsigned *sizes; // of the arguments, in bytes
  int arguments;
  Kernel *next;
  static Kernel *first;
};

// Library is the one symbol that kernels.so exports, as emulator_library.
struct Library {
  Kernel **kernels;
  // run runs the block at *place. It returns null, or an error message with the failing thread in *place. The seed sets
  // the order of threads.
  const char *(*run)(const Kernel *, void **arguments, Place *place, unsigned seed);
  // fail ends the run that this thread is in.
  void (*fail)(const char *why);
};

} // namespace emulator
