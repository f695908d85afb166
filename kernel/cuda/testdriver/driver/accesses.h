// accesses.h: makes an invalid memory access in a kernel fail the launch instead of ending the process.
#pragma once
#include "../emulator/library.h"

namespace accesses {

// While a Watch exists, faults on this thread are attributed to the library's running kernel.
class Watch {
public:
  explicit Watch(const emulator::Library *);
  ~Watch();
};

} // namespace accesses
