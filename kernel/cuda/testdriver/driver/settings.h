// settings.h: lets a test configure the GPU. Every cuInit reads the environment variable SHOAL_TESTDRIVER, a
// space-separated list of any of these:
//
//   devices=2       number of GPUs; may be 0
//   version=11020   driver version
//   capability=80   compute capability of the first GPU
//   others=90       compute capability of the other GPUs
//   machine=2       act as a different machine, with different GPU UUIDs
//   memory=1000000  bytes of memory per GPU
//   pinned=1000000  bytes of host memory that can be pinned
//   launch=7:719    a context's 7th launch and all later calls fail with this code
//   flush=gelu      this kernel flushes subnormals to zero
//   short=gelu      this kernel leaves out its first block
//   seed=3          changes the order of threads
//
// A failed GPU works again once all its contexts are released. With the real driver that takes a new process.
#pragma once
#include <cstddef>

struct Settings {
  int devices = 1, version = 12040, capability = 90, others = 90, machine = 1;
  size_t memory = 4ull << 30, pinned = 4ull << 30;
  unsigned long launch = 0; // none
  int code = 0;
  unsigned seed = 1;
  char flushing[64] = "", cut_short[64] = "";
};

extern Settings settings;

// read_settings returns the first setting it does not understand, or null.
const char *read_settings();
