#include "memory.h"

#include <algorithm>
#include <cstring>
#include <sys/mman.h>

namespace {

// An allocation ends as close to the end of a page as the alignment of its start allows.
constexpr size_t page = 4096, alignment = 16;
constexpr size_t reserved = 1ull << 38; // bytes of address space
constexpr int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
constexpr unsigned char fresh = 0xff; // fills new memory with NaNs

size_t up(size_t n, size_t to) { return (n + to - 1) / to * to; }

} // namespace

Memory gpu_memory, pinned_memory;

Memory::Memory() : first(static_cast<char *>(mmap(nullptr, reserved, PROT_NONE, flags, -1, 0))), next(first) {}

Address Memory::allocate(size_t bytes) {
  std::lock_guard<std::mutex> lock(mutex);
  size_t length = up(bytes, page);
  if (length + page > size_t(first + reserved - next) || mprotect(next, length, PROT_READ | PROT_WRITE)) return 0;
  memset(next, fresh, length);
  Address a = reinterpret_cast<Address>(next + length - up(bytes, alignment));
  next += length + page;
  allocations[a] = {bytes, false};
  in_use += bytes;
  return a;
}

std::string Memory::free(Address a, Allocation &x) {
  auto end = reinterpret_cast<unsigned char *>(a + x.bytes);
  bool written = std::any_of(end, end + up(x.bytes, alignment) - x.bytes, [](unsigned char b) { return b != fresh; });
  // The pages go back to the system; their addresses stay taken.
  mmap(reinterpret_cast<void *>(a / page * page), up(x.bytes, page), PROT_NONE, flags | MAP_FIXED, -1, 0);
  x.freed = true;
  in_use -= x.bytes;
  return written ? "something was written past the end of an allocation of " + std::to_string(x.bytes) + " bytes" : "";
}

std::string Memory::release(Address a) {
  std::lock_guard<std::mutex> lock(mutex);
  auto i = allocations.find(a);
  return i == allocations.end() || i->second.freed ? "memory is freed that is not allocated" : free(a, i->second);
}

void Memory::release_all() {
  std::lock_guard<std::mutex> lock(mutex);
  for (auto &[a, x] : allocations)
    if (!x.freed) free(a, x);
}

size_t Memory::used() {
  std::lock_guard<std::mutex> lock(mutex);
  return in_use;
}

std::pair<const Address, Memory::Allocation> *Memory::before(Address a) {
  auto i = allocations.upper_bound(a);
  return i == allocations.begin() ? nullptr : &*--i;
}

bool Memory::holds(Address a, size_t bytes) {
  std::lock_guard<std::mutex> lock(mutex);
  auto x = before(a);
  return x && !x->second.freed && a + bytes <= x->first + x->second.bytes;
}

std::string Memory::describe(Address a) {
  std::lock_guard<std::mutex> lock(mutex);
  auto x = before(a);
  if (!x || a >= reinterpret_cast<Address>(first + reserved)) return "";
  std::string allocation = "an allocation of " + std::to_string(x->second.bytes) + " bytes";
  Address end = x->first + x->second.bytes;
  if (a < end) return "to " + allocation + " that is freed";
  return std::to_string(a - end) + " bytes past the end of " + allocation;
}
