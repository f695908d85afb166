// shared.cc: a block's shared memory, which starts as garbage. The target of an asynchronous copy also holds garbage
// until the copy is waited for, because a GPU may write it at any time before then.
#include "../../kernels/warpgroup.h"
#include "block.h"

#include <cstring>

using emulator::here;

namespace {

constexpr u32 most = 256; // pending copies per thread

struct Copy {
  void *to;
  const void *from;
  u32 bytes, commits; // commits counts the thread's commits before this copy
};

struct Queue {
  Copy copies[most];
  u32 first, count, commits;
  bool unpublished; // copies have arrived since the last publish_shared
} queues[emulator::most_threads];

bool used; // whether this block has used the queues

void start(void *to, const void *from, u32 bytes) {
  Queue &q = queues[here.thread];
  if (q.count == most) emulator::fail("a thread has started too many copies without a wait");
  q.copies[(q.first + q.count++) % most] = {to, from, bytes, q.commits};
  memset(to, 0xff, bytes);
  used = true;
}

} // namespace

u64 emulator::block_number;
u32 emulator::unpublished;

void emulator::spoil(void *variable, u64 bytes, u64 &block) {
  block = block_number;
  memset(variable, 0xff, bytes);
}

void emulator::spoil_shared() {
  block_number++;
  if (!used) return;
  for (Queue &q : queues) q.count = q.commits = q.unpublished = 0;
  used = unpublished = 0;
}

void copy_async(void *shared, const void *global) { start(shared, global, 16); }
void copy_async_word(void *shared, const void *global) { start(shared, global, 4); }
void copy_commit() { queues[here.thread].commits++; }

void copy_wait_for(u32 commits) {
  Queue &q = queues[here.thread];
  for (; q.count > 0; q.first = (q.first + 1) % most, q.count--) {
    const Copy &c = q.copies[q.first];
    if (q.commits - c.commits <= commits) return; // in one of the latest groups
    memcpy(c.to, c.from, c.bytes);
    emulator::unpublished += !q.unpublished;
    q.unpublished = true;
  }
}

void publish_shared() {
  Queue &q = queues[here.thread];
  emulator::unpublished -= q.unpublished;
  q.unpublished = false;
}
