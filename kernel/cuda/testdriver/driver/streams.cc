// streams.cc: the driver's functions for streams and events. Work runs on the thread that waits for it, because waking
// another thread would take longer than most launches.
#include "driver.h"

#include <deque>
#include <mutex>
#include <vector>

namespace streams {

// Streams and events are never deleted, so that using a destroyed one can be detected.
struct Stream {
  std::deque<Work> queue;
  unsigned long queued = 0, done = 0; // running totals
  bool destroyed = false;
};

// The position of a stream when the event was last recorded.
struct Event {
  Stream *stream = nullptr;
  unsigned long position = 0;
  bool destroyed = false;
};

namespace {

std::mutex working; // held by the thread that is acting as the GPU
std::mutex queues;  // guards the fields of streams; held briefly
std::vector<Stream *> all;

// take removes the stream's next work, if that is before position.
bool take(Stream *s, unsigned long position, Work &work) {
  std::lock_guard<std::mutex> lock(queues);
  if (s->done >= position || s->queue.empty()) return false;
  work = std::move(s->queue.front());
  s->queue.pop_front();
  s->done++;
  return true;
}

// advance does the stream's work before position. `working` is held.
void advance(Stream *s, unsigned long position) {
  for (Work work; take(s, position, work);) work();
}

// finish locks `working` and calls advance. It returns the context's error, which may come from other work.
Result finish(Stream *s, unsigned long position) {
  std::lock_guard<std::mutex> lock(working);
  advance(s, position);
  return usable();
}

} // namespace

Result enqueue(Stream *s, Work work) {
  std::lock_guard<std::mutex> lock(queues);
  if (!s || s->destroyed)
    return complain(INVALID_HANDLE, "work for stream 0, which this driver lacks, or for a destroyed one");
  s->queue.push_back(std::move(work));
  s->queued++;
  return SUCCESS;
}

void forget() {
  std::lock_guard<std::mutex> lock(queues);
  for (Stream *s : all) s->queue.clear();
}

} // namespace streams

using streams::Event;
using streams::Stream;

API cuStreamCreate(Stream **s, unsigned) {
  REQUIRE_CONTEXT;
  std::lock_guard<std::mutex> lock(streams::queues);
  streams::all.push_back(*s = new Stream);
  return SUCCESS;
}

API cuStreamDestroy_v2(Stream *s) {
  REQUIRE_CONTEXT;
  if (s->destroyed) return INVALID_HANDLE;
  s->destroyed = true;
  return streams::finish(s, s->queued);
}

API cuStreamSynchronize(Stream *s) {
  REQUIRE_CONTEXT;
  return s->destroyed ? INVALID_HANDLE : streams::finish(s, s->queued);
}

// The function may not call the driver. cuBLAS does its work in one.
API cuLaunchHostFunc(Stream *s, void (*f)(void *), void *data) {
  REQUIRE_CONTEXT;
  return streams::enqueue(s, [=, c = context] {
    if (!c->broken) f(data);
  });
}

API cuStreamWaitEvent(Stream *s, Event *e, unsigned) {
  REQUIRE_CONTEXT;
  if (e->destroyed) return INVALID_HANDLE;
  if (!e->stream) return SUCCESS; // never recorded: there is nothing to wait for
  return streams::enqueue(s, [other = e->stream, position = e->position] { streams::advance(other, position); });
}

API cuEventCreate(Event **e, unsigned) {
  REQUIRE_CONTEXT;
  return *e = new Event, SUCCESS;
}

API cuEventDestroy_v2(Event *e) {
  REQUIRE_CONTEXT;
  if (e->destroyed) return INVALID_HANDLE;
  return e->destroyed = true, SUCCESS;
}

API cuEventRecord(Event *e, Stream *s) {
  REQUIRE_CONTEXT;
  if (e->destroyed || s->destroyed) return INVALID_HANDLE;
  std::lock_guard<std::mutex> lock(streams::queues);
  e->stream = s, e->position = s->queued;
  return SUCCESS;
}

API cuEventSynchronize(Event *e) {
  REQUIRE_CONTEXT;
  if (e->destroyed) return INVALID_HANDLE;
  return e->stream ? streams::finish(e->stream, e->position) : SUCCESS;
}
