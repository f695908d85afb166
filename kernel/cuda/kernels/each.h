// each.h: the loops of ops whose elements don't depend on one another.
#pragma once
#include "gpu.h"

// stride calls store(i, load(i)) for i, i + step, ... below n. Memory latency limits such ops, so it loads four
// elements before it stores the first. load(i) must therefore not read what store writes for another element.
template <class Load, class Store> INLINE void stride(i64 i, i64 step, i64 n, Load load, Store store) {
  for (; i + 3 * step < n; i += 4 * step) {
    auto a = load(i), b = load(i + step), c = load(i + 2 * step), d = load(i + 3 * step);
    store(i, a);
    store(i + step, b);
    store(i + 2 * step, c);
    store(i + 3 * step, d);
  }
  for (; i < n; i += step) store(i, load(i));
}

// each runs stride over this thread's share of all n elements.
template <class Load, class Store> INLINE void each(i64 n, Load load, Store store) {
  stride((i64)block_x() * threads() + thread(), (i64)blocks_x() * threads(), n, load, store);
}
