//go:build !noasm

package gemm

import "golang.org/x/sys/cpu"

var avx512 = tileSet{
	vector: 16,
	wide: []tileFunc{tile512x1x32, tile512x2x32, tile512x3x32, tile512x4x32, tile512x5x32, tile512x6x32, tile512x7x32,
		tile512x8x32, tile512x9x32, tile512x10x32, tile512x11x32, tile512x12x32},
	narrow: []tileFunc{tile512x1x16, tile512x2x16, tile512x3x16, tile512x4x16, tile512x5x16, tile512x6x16, tile512x7x16,
		tile512x8x16, tile512x9x16, tile512x10x16, tile512x11x16, tile512x12x16, tile512x13x16, tile512x14x16,
		tile512x15x16, tile512x16x16},
	inRows: []tileFunc{rows512x1x32, rows512x2x32, rows512x3x32, rows512x4x32, rows512x5x32, rows512x6x32, rows512x7x32,
		rows512x8x32, rows512x9x32, rows512x10x32, rows512x11x32, rows512x12x32},
	inCols: []tileFunc{cols512x1x32, cols512x2x32, cols512x3x32, cols512x4x32, cols512x5x32, cols512x6x32, cols512x7x32,
		cols512x8x32, cols512x9x32, cols512x10x32, cols512x11x32, cols512x12x32},
	packed: []tileFunc{panel512x1x32, panel512x2x32, panel512x3x32, panel512x4x32, panel512x5x32, panel512x6x32,
		panel512x7x32, panel512x8x32, panel512x9x32, panel512x10x32, panel512x11x32, panel512x12x32},
	packA:       packA,
	partialWide: true,
}

var avx2 = tileSet{
	vector: 8,
	wide:   []tileFunc{tile256x1x16, tile256x2x16, tile256x3x16, tile256x4x16, tile256x5x16, tile256x6x16},
	narrow: []tileFunc{tile256x1x8, tile256x2x8, tile256x3x8, tile256x4x8, tile256x5x8, tile256x6x8},
	packed: []tileFunc{panel256x1x16, panel256x2x16, panel256x3x16, panel256x4x16, panel256x5x16, panel256x6x16},
	packA:  packA,
}

var (
	kernelAVX512 = &Kernel{"avx512", avx512.run, spin512, 24 * 16 * 2, true}
	kernelAVX2   = &Kernel{"avx2", avx2.run, spin256, 12 * 8 * 2, true}
)

// kernels returns the kernels that can run here, best first. x/sys/cpu reports AVX only if the operating system also
// saves the registers.
func kernels() []*Kernel {
	var list []*Kernel
	if cpu.X86.HasAVX512F && cpu.X86.HasAVX2 {
		list = append(list, kernelAVX512)
	}
	if cpu.X86.HasAVX2 && cpu.X86.HasFMA {
		list = append(list, kernelAVX2)
	}
	return append(list, kernelGeneric)
}
