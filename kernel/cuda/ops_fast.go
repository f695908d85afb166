//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	_ "embed"

	"shoal/kernel"
)

//go:embed kernels-sm90a.ptx
var ptxSM90a string

// fastOps computes products and attention on tensor cores, with bf16 operands and float32 sums. All other ops come from
// ops. Buffers are still float32; kernels/panels.h explains why operands are rounded in a separate pass.
type fastOps struct {
	ops
	kernels tensorKernels
	cublas  *cublasChoice // nil if there is none
}

// tensorKernels describes the matrix product kernels for one kind of GPU.
type tensorKernels struct {
	pack, matmul string

	columns int // width of a block's tile of c, which has 128 rows
	depth   int // elements of k in a panel
	threads int
	each    int // blocks that fit on a multiprocessor at once
	shared  int // bytes of dynamic shared memory per block
}

var (
	sm80  = tensorKernels{pack: "fast_pack", matmul: "fast_matmul", columns: 128, depth: 32, threads: 128, each: 2}
	sm90a = tensorKernels{pack: "fast_pack_sm90a", matmul: "fast_matmul_sm90a", columns: 256, depth: 64,
		threads: 256, each: 1, shared: 4 * (128 + 256) * 64 * 2}
)

// panelRows must match panel_rows in kernels/panels.h.
const panelRows = 128

// driverSM90a is the lowest Info.Driver that can compile kernels-sm90a.ptx.
const driverSM90a = 12000

// newFastOps selects and loads the matrix product backend for this GPU.
func newFastOps(o ops, c Config) fastOps {
	f := fastOps{ops: o, kernels: sm80}
	if o.info.Capability == 90 && o.info.Driver >= driverSM90a { // no other GPU runs sm_90a
		f.kernels = sm90a
		o.do(o.loadSM90a)
	}
	o.fast = "own kernels"
	if !c.OwnKernels {
		f.tryCuBLAS()
	}
	return f
}

func (g *card) loadSM90a() error {
	module, err := g.driver.Load(ptxSM90a)
	if err != nil {
		return err
	}
	g.releases = append(g.releases, func() error { return cmp.Or(g.finish(), g.driver.Unload(module)) })
	pack, err1 := g.driver.Function(module, sm90a.pack)
	matmul, err2 := g.driver.Function(module, sm90a.matmul)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	g.functions[sm90a.pack] = pack
	g.functions[sm90a.matmul], err = g.driver.Sharing(matmul, sm90a.shared)
	return err
}

func (o fastOps) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	if o.cublas.suits(m, n, k) {
		o.cublasMatMul(t, address(c), address(a), address(b), m, n, k, accumulate)
	} else if m > 0 && n > 0 {
		o.tensorMatMul(t, address(c), address(a), address(b), m, n, k, accumulate)
	}
}

func (o fastOps) tensorMatMul(t kernel.Trans, c, a, b uint64, m, n, k int, accumulate bool) {
	by := o.kernels
	rows, columns, panels := blocks(m, panelRows), blocks(n, by.columns), blocks(k, by.depth)
	part, parts := by.split(rows*columns, panels, o.info.Multiprocessors)
	size := panels * panelRows * by.depth * 2 // bytes of the panels of 128 rows
	packedA := o.scratch(size*(rows+columns*by.columns/panelRows) + 4*m*n*(parts-1))
	packedB := packedA + uint64(size*rows)
	if panels > 0 {
		o.launch(by.pack, [3]int{panels, rows, 1}, 256, packedA, a, i32(m), i32(k), flag(t == kernel.TN))
		o.launch(by.pack, [3]int{panels, columns * by.columns / panelRows, 1}, 256, packedB, b,
			i32(n), i32(k), flag(t != kernel.NT))
	}
	sums := packedB + uint64(size*columns*by.columns/panelRows)
	o.launch(by.matmul, [3]int{rows * columns, parts, 1}, by.threads, c, sums, packedA, packedB,
		i32(m), i32(n), i32(panels), i32(part), flag(accumulate))
	if parts > 1 {
		o.elements("fast_add_parts", m*n, c, sums, i64(m*n), i32(parts-1))
	}
}

// split returns how many panels of k each block takes, and how many blocks share a tile. It picks the fastest split,
// assuming that blocks run in waves and that writing or adding up a part costs as much as writeTime elements of k.
func (by tensorKernels) split(tiles, panels, multiprocessors int) (part, parts int) {
	const writeTime = 512
	k, slots := panels*by.depth, by.each*multiprocessors
	time := func(parts int) int {
		t := blocks(tiles*parts, slots) * (k/parts + writeTime)
		if parts > 1 {
			t += writeTime * tiles * parts / slots
		}
		return t
	}
	parts = 1
	for p := 2; p <= k/writeTime; p++ {
		if time(p) < time(parts) {
			parts = p
		}
	}
	part = max(1, blocks(panels, parts))
	return part, max(1, blocks(panels, part))
}

func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
