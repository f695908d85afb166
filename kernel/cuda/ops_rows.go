//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

// chains queues a kernel of chains.h.
func (o ops) chains(name string, blocks int, args ...uint64) {
	if blocks > 0 {
		o.launch(name, [3]int{blocks, 1, 1}, 288, args...)
	}
}

// halfWarps queues a kernel whose blocks of 256 threads take 16 rows each.
func (o ops) halfWarps(name string, rows int, args ...uint64) {
	if rows > 0 {
		o.launch(name, [3]int{blocks(rows, 16), 1, 1}, 256, args...)
	}
}

// blocks returns n/size, rounded up.
func blocks(n, size int) int { return (n + size - 1) / size }

func (o ops) AddRows(y, x, table kernel.Buffer, rows, cols, period int) {
	o.elements("add_rows", y.Len, address(y), address(x), address(table), i64(y.Len), i64(table.Len))
}

func (o ops) SumRows(dtable, dy kernel.Buffer, rows, cols, period int) {
	o.chains("sum_rows", blocks(dtable.Len, 16), address(dtable), address(dy), i64(dy.Len), i64(dtable.Len))
}

func (o ops) MeanRows(y, x kernel.Buffer, groups, n, cols int) {
	o.launch("mean_rows", [3]int{blocks(y.Len, 256), 1, 1}, 256, address(y), address(x), i64(y.Len), i64(n), i64(cols))
}

func (o ops) MeanRowsBackward(dx, dy kernel.Buffer, groups, n, cols int) {
	o.elements("mean_rows_backward", dy.Len, address(dx), address(dy), i64(dy.Len), i64(n), i64(cols))
}

func (o ops) RoPE(x, table kernel.Buffer, rows, heads, d, period int, inverse bool) {
	o.halfWarps("rope", rows*heads, address(x), address(table), i64(rows*heads), i64(heads), i64(d/2), i64(period),
		flag(inverse))
}

func (o ops) Embedding(y, table, ids kernel.Buffer, rows, cols int) {
	if y.Len > 0 {
		o.elements("embedding", y.Len, address(y), address(table), address(ids), i64(y.Len), i64(cols), i64(table.Len/cols))
	}
}

// mostChunks limits the number of row chunks in EmbeddingBackward. Each chunk costs one int32 per row of the table.
const mostChunks = 64

// EmbeddingBackward sorts the rows by their ids first: see kernels/embedding_backward.cu.
func (o ops) EmbeddingBackward(dtable, dy, ids kernel.Buffer, rows, cols int) {
	o.Zero(dtable)
	if dtable.Len == 0 || rows == 0 {
		return
	}
	vocab := dtable.Len / cols
	chunk := blocks(blocks(rows, mostChunks), 256) * 256
	chunks := blocks(rows, chunk)

	next := o.scratch(8 + 4*((chunks+1)*vocab+2*rows))
	counts := next + 8
	place := counts + uint64(4*(chunks+1)*vocab)
	order := place + uint64(4*rows)
	o.clear(next, 8+4*(chunks+1)*vocab)
	o.launch("embedding_count", [3]int{chunks, 1, 1}, 256, counts, place, address(ids), i64(rows), i64(vocab), i64(chunk))
	o.launch("embedding_begin", [3]int{blocks(vocab, 256), 1, 1}, 256, counts, next, i64(vocab), i64(chunks))
	o.launch("embedding_order", [3]int{blocks(rows, 256), 1, 1}, 256, order, counts, place, address(ids),
		i64(rows), i64(vocab), i64(chunk))
	o.launch("embedding_backward", [3]int{blocks(dy.Len, 256), 1, 1}, 256, address(dtable), address(dy), order, counts,
		address(ids), i64(rows), i64(cols), i64(vocab), i64(chunks))
}
