// Command loops writes the AVX-512 and AVX2 assembly of kernel/cpu. It follows loops_generic.go operation by operation,
// 16 elements at a time. kernel/cpu/generate.sh runs it.
package main

import . "github.com/mmcloughlin/avo/build"

func main() {
	ConstraintExpr("!noasm")
	for _, s := range []*set{{name: "512", zmm: true}, {name: "256"}} {
		s.add()
		s.scale()
		s.relu()
		s.reluBackward()
		s.sumColumns()
		s.gelu()
		s.geluBackward()
		s.geluErf()
		s.geluErfBackward()
		s.swiGLU()
		s.swiGLUBackward()
		s.softmax()
		s.softmaxBackward()
		s.divideRows()
		s.dotRows()
		s.layerNorm()
		s.layerNormBackward(false)
		s.layerNormBackward(true)
		s.normColumns()
		s.rmsNorm()
		s.rmsNormBackward()
		s.rmsColumns()
		s.rope()
		s.maxAbs()
		s.quantize()
		s.addI32()
		s.sumSquares()
		s.adamW()
		s.toBF16()
		s.fromBF16()
	}
	table.emit()
	masks()
	Generate()
}
