// order.h: the order in which a block's threads start. They wait in order of arrival and resume in reverse.
#pragma once
#include "block.h"

namespace emulator {

// Order starts at a pseudo-random warp and goes up or down. It also permutes the lanes within each warp.
class Order {
  i32 threads = 0, slots = 0, taken = 0;
  u32 first_warp = 0, lane_mask = 0;
  bool down = false;

  // thread returns the thread in slot i. The result is out of range if a partial last warp lacks that lane.
  i32 thread(i32 i) const {
    i32 warps = slots / lanes, w = (i / lanes + first_warp) % warps;
    return (down ? warps - 1 - w : w) * lanes + (i % lanes ^ lane_mask);
  }
  void skip() {
    while (taken < slots && thread(taken) >= threads) taken++;
  }

public:
  Order() = default;
  Order(const Place &p, u32 seed) : threads(p.threads), slots((p.threads + lanes - 1) / lanes * lanes) {
    u32 mix = (seed + p.block_x * 3 + p.block_y * 5 + p.block_z * 7) * 2654435761u;
    first_warp = mix >> 8 & 1023, lane_mask = mix >> 18 & 31, down = mix >> 23 & 1;
    skip();
  }

  bool more() const { return taken < slots; }
  i32 next() {
    i32 t = thread(taken++);
    skip();
    return t;
  }
};

} // namespace emulator
