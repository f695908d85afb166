// EmbeddingBackward: dtable[v] is one chain over the rows with id v, in row order. A stable counting sort lists the
// rows of each id:
//
//   embedding_count     Each block takes a chunk of rows. place[row] becomes the number of earlier rows in the chunk
//                       with the same id, and counts[chunk][id] the chunk's total for that id.
//   embedding_begin     counts[chunk][id] becomes the index in `order` where those rows start, and counts[chunks][id]
//                       the end of the id's list. Ids come in any order, but the rows of one id are ascending.
//   embedding_order     Writes `order`.
//   embedding_backward  Adds up the rows.
//
// counts, next and dtable must start at 0. Ids outside the table are ignored.
#include "gpu.h"

INLINE bool within(i32 id, i64 vocab) { return id >= 0 && id < vocab; }

KERNEL(256, embedding_count, i32 *counts, i32 *place, const i32 *ids, i64 rows, i64 vocab, i64 chunk) {
  SHARED i32 all[256];
  i64 first = block_x() * chunk, end = first + chunk < rows ? first + chunk : rows;
  counts += block_x() * vocab;
  for (; first < end; first += 256) {
    i64 row = first + thread();
    i32 id = row < end ? ids[row] : -1, before = 0, after = 0;
    bool counted = within(id, vocab);
    all[thread()] = id;
    sync();
    for (i32 i = 0; i < 256; i++) {
      before += all[i] == id && i < thread();
      after += all[i] == id && i > thread();
    }
    if (counted) before += counts[id];
    sync(); // every thread has finished reading `counts` and `all`
    if (counted) place[row] = before;
    if (counted && after == 0) counts[id] = before + 1;
  }
}

KERNEL(256, embedding_begin, i32 *counts, u64 *next, i64 vocab, i64 chunks) {
  i64 id = (i64)block_x() * 256 + thread();
  if (id >= vocab) return;
  i32 total = 0;
#pragma unroll 8
  for (i64 c = 0; c < chunks; c++) total += counts[c * vocab + id];
  if (total == 0) return;
  i32 at = (i32)atomic_fetch_add(next, (u64)total);
  for (i64 c = 0; c < chunks; c++) {
    i32 n = counts[c * vocab + id];
    counts[c * vocab + id] = at;
    at += n;
  }
  counts[chunks * vocab + id] = at;
}

KERNEL(256, embedding_order, i32 *order, const i32 *counts, const i32 *place, const i32 *ids, i64 rows,
       i64 vocab, i64 chunk) {
  i64 row = (i64)block_x() * 256 + thread();
  if (row >= rows || !within(ids[row], vocab)) return;
  order[counts[row / chunk * vocab + ids[row]] + place[row]] = (i32)row;
}

// One thread per element of dy. The threads of an id's first row add up all rows with that id.
KERNEL(256, embedding_backward, float *dtable, const float *dy, const i32 *order, const i32 *counts,
       const i32 *ids, i64 rows, i64 cols, i64 vocab, i64 chunks) {
  i64 i = (i64)block_x() * 256 + thread(), row = i / cols, column = i % cols;
  if (row >= rows || !within(ids[row], vocab)) return;
  i32 begin = counts[ids[row]], end = counts[chunks * vocab + ids[row]];
  if (order[begin] != row) return;
  float sum = 0;
#pragma unroll 16
  for (i32 j = begin; j < end; j++) sum += dy[order[j] * cols + column];
  dtable[ids[row] * cols + column] = sum;
}
