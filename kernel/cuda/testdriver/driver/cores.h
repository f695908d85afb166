// cores.h: the cores that run kernels.
#pragma once
#include "../emulator/library.h"

#include <string>

namespace cores {

struct Grid {
  unsigned x, y, z; // blocks
  unsigned long size() const { return 1ul * x * y * z; }
};

// find returns the kernel of that name, or null.
const emulator::Kernel *find(const std::string &name);

// run runs all blocks of a launch and returns an error message, or "". Only one launch may run at a time. `shared` is
// the dynamic shared memory per block, in bytes.
std::string run(const emulator::Kernel *, Grid, int threads, unsigned shared, void **arguments);

} // namespace cores
