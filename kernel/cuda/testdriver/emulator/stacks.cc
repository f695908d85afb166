#include "stacks.h"

#include <sys/mman.h>

namespace emulator::stacks {

namespace {

// Stacks have an odd number of pages and start at different offsets in their top page. Otherwise they would all compete
// for the same cache lines. The lowest page is a guard page.
constexpr u64 page = 4096, size = 17 * page, line = 64;

char *const memory = static_cast<char *>(mmap(nullptr, most_threads * size, PROT_READ | PROT_WRITE,
                                              MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0));

i32 given_back[most_threads], free_ones; // last in first out, since the latest is still in the cache
i32 unused;                              // the first stack that has not been used yet

} // namespace

void forget() { free_ones = unused = 0; }

void *start(void (*life)(i32)) {
  i32 i = free_ones > 0 ? given_back[--free_ones] : unused++;
  static i32 guarded = 0;
  for (; guarded <= i; guarded++) mprotect(memory + guarded * size, page, PROT_NONE);
  return new_stack(memory + (i + 1) * size - i * 3 % 64 * line, life, i);
}

void give_back(i32 stack) { given_back[free_ones++] = stack; }

} // namespace emulator::stacks
