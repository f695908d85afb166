// memory.h: memory that exposes misuse. Addresses are never reused, new memory holds NaNs, and a guard page follows
// each allocation.
#pragma once
#include <cstddef>
#include <map>
#include <mutex>
#include <string>

using Address = unsigned long long;

class Memory {
  struct Allocation {
    size_t bytes;
    bool freed;
  };
  std::mutex mutex;
  std::map<Address, Allocation> allocations; // including freed ones
  size_t in_use = 0;
  char *first, *next; // start of the address range, and of its unused part

  // before returns the last allocation that starts at or before an address, or null.
  std::pair<const Address, Allocation> *before(Address);
  std::string free(Address, Allocation &);

public:
  Memory();

  // allocate returns 0 when the system is out of memory.
  Address allocate(size_t bytes);

  // release returns an error message, or "".
  std::string release(Address);
  void release_all();

  size_t used();

  // holds reports whether the bytes lie in one allocation.
  bool holds(Address, size_t bytes);

  // describe explains why an address is inaccessible. It returns "" if the address is outside this memory.
  std::string describe(Address);
};

// The GPUs' memory, and the pinned host memory for asynchronous copies.
extern Memory gpu_memory, pinned_memory;
