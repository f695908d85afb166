// copies.cc: the driver's functions for memory.
#include "driver.h"
#include "memory.h"
#include "settings.h"

#include <cstring>

using streams::Stream;

API cuMemGetInfo_v2(size_t *free, size_t *total) {
  REQUIRE_CONTEXT;
  *total = settings.memory;
  return *free = settings.memory - gpu_memory.used(), SUCCESS;
}

API cuMemAlloc_v2(Address *a, size_t bytes) {
  REQUIRE_CONTEXT;
  if (bytes == 0) return INVALID_VALUE;
  if (gpu_memory.used() + bytes > settings.memory) return OUT_OF_MEMORY;
  *a = gpu_memory.allocate(bytes);
  return *a ? SUCCESS : OUT_OF_MEMORY;
}

API cuMemHostAlloc(Address *a, size_t bytes, unsigned) {
  REQUIRE_CONTEXT;
  if (pinned_memory.used() + bytes > settings.pinned) return OUT_OF_MEMORY;
  *a = pinned_memory.allocate(bytes);
  return *a ? SUCCESS : OUT_OF_MEMORY;
}

// Memory is freed immediately, so queued work that still uses it fails.
static Result release(Memory &m, Address a) {
  REQUIRE_CONTEXT;
  std::string wrong = m.release(a);
  return wrong.empty() ? SUCCESS : complain(INVALID_VALUE, wrong);
}

API cuMemFree_v2(Address a) { return release(gpu_memory, a); }
API cuMemFreeHost(Address a) { return release(pinned_memory, a); }

// The source or destination of a copy.
struct Side {
  Memory &memory;
  Address at;
  bool has(size_t bytes) const { return memory.holds(at, bytes); }
  void *pointer() const { return reinterpret_cast<void *>(at); }
};

static Result copy(Side to, Side from, size_t bytes, Stream *s) {
  REQUIRE_CONTEXT;
  const std::string what = "a copy of " + std::to_string(bytes) + " bytes ";
  if (!to.has(bytes) || !from.has(bytes))
    return complain(INVALID_VALUE, what + "leaves an allocation, or is not from and to pinned memory");
  return streams::enqueue(s, [=, c = context] {
    if (c->broken) return;
    if (!to.has(bytes) || !from.has(bytes)) return fail(c, ILLEGAL_ADDRESS, what + "begins after its memory was freed");
    memmove(to.pointer(), from.pointer(), bytes);
  });
}

API cuMemcpyHtoDAsync_v2(Address to, Address from, size_t bytes, Stream *s) {
  return copy({gpu_memory, to}, {pinned_memory, from}, bytes, s);
}
API cuMemcpyDtoHAsync_v2(Address to, Address from, size_t bytes, Stream *s) {
  return copy({pinned_memory, to}, {gpu_memory, from}, bytes, s);
}
API cuMemcpyDtoDAsync_v2(Address to, Address from, size_t bytes, Stream *s) {
  return copy({gpu_memory, to}, {gpu_memory, from}, bytes, s);
}

API cuMemsetD8Async(Address to, unsigned char value, size_t bytes, Stream *s) {
  REQUIRE_CONTEXT;
  const std::string what = "a fill of " + std::to_string(bytes) + " bytes ";
  if (!gpu_memory.holds(to, bytes)) return complain(INVALID_VALUE, what + "leaves its allocation");
  return streams::enqueue(s, [=, c = context] {
    if (c->broken) return;
    if (!gpu_memory.holds(to, bytes)) return fail(c, ILLEGAL_ADDRESS, what + "begins after its memory was freed");
    memset(reinterpret_cast<void *>(to), value, bytes);
  });
}
