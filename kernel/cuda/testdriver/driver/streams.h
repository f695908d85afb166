// streams.h: queues of GPU work. A stream does nothing until something waits for it, and then does as little as
// possible. Code that forgets to wait therefore sees stale data.
#pragma once
#include <functional>

enum Result : int;

namespace streams {

struct Stream;
using Work = std::function<void()>;

Result enqueue(Stream *, Work);

// forget drops all that is queued.
void forget();

} // namespace streams
