//go:build !noasm

package gemm

import "shoal/kernel"

// source holds the arguments with which the assembly finds weights.
type source struct {
	data           *byte
	stride         int
	scales, levels *float32
}

// from returns the weights from element i on.
func (w *weights) from(i int) source {
	if i += w.at; w.Half != nil {
		return source{data: &kernel.Bytes(w.Half)[2*i], stride: w.ld / 2}
	}
	return source{&w.Codes[i/2], w.ld / 8, &w.Scales[i/kernel.ScaleBlock], &w.Levels[0]}
}

// expandPanel fills a panel with p's weights: kc steps from pc, and all its columns from j.
func expandPanel(panel operand, p *product, pc, kc, j int) {
	w, blocks := &p.w, p.w.ld/kernel.ScaleBlock
	rows, columns := rowsCodes, columnsCodes
	if w.Half != nil {
		rows, columns = rowsHalf, columnsHalf
	}
	if p.bcs == 1 {
		s := w.from(pc*w.ld + j)
		rows(&panel.x[0], s.data, s.stride, s.scales, blocks, s.levels, kc, panel.rs/CompactGroup)
		return
	}
	for i := 0; i < panel.rs; i += vector {
		s := w.from((j+i)*w.ld + pc)
		columns(&panel.x[i], s.data, s.stride, s.scales, blocks, s.levels, panel.rs, kc/kernel.ScaleBlock)
	}
}

// compactRow computes a product of one row with transposed weights.
func compactRow(p *product) {
	w, strip, height := &p.w, stripCodes, vector
	if w.Half != nil {
		strip, height = stripHalf, 2*vector
	}
	if !p.accumulate {
		clear(p.c[:p.n])
	}
	for j := 0; j < p.n; j += height {
		s := w.from(j * w.ld)
		strip(&p.c[j], s.data, s.stride, s.scales, w.ld/kernel.ScaleBlock, s.levels, &p.a[0], p.k/kernel.ScaleBlock)
	}
}
