package nf4

import (
	"math"
	"slices"

	"shoal/kernel"
)

const (
	block = kernel.ScaleBlock // values that share a scale
	group = 256               // scales that share a scale of their own
)

// Levels are the values of the 16 codes, from appendix E of the paper.
var Levels = [16]float32{-1, -0.6961928009986877, -0.5250730514526367, -0.39491748809814453, -0.28444138169288635,
	-0.18477343022823334, -0.09105003625154495, 0, 0.07958029955625534, 0.16093020141124725, 0.24611230194568634,
	0.33791524171829224, 0.44070982933044434, 0.5626170039176941, 0.7229568362236023, 1}

// Quantize writes the codes of x, two per byte with the first in the upper half, and the scale of each block. The codes
// are padded to whole blocks. Once all of a matrix is quantized, its scales need RoundScales.
func Quantize(codes []byte, scales, x []float32) {
	for i := range ceilDiv(len(x), block) {
		scales[i] = quantizeBlock((*[block / 2]byte)(codes[i*block/2:]), x[i*block:min(len(x), (i+1)*block)])
	}
}

// RoundScales gives a matrix's scales the values that they have in 8 bits ("double quantization").
func RoundScales(scales []float32) {
	var m coarse
	m.quantizeScales(scales)
	for i, code := range m.ScaleCodes {
		scales[i] = float32(scaleLevels[code]*m.GroupScales[i/group]) + m.Offset
	}
}

// coarse holds scales in 8 bits. That of block i is scaleLevels[ScaleCodes[i]] * GroupScales[i/256] + Offset.
type coarse struct {
	ScaleCodes  []byte
	GroupScales []float32
	Offset      float32
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// tiny replaces a smaller scale, whose reciprocal might overflow.
const tiny = 1e-38

// quantizeBlock writes the codes of up to 64 values, and returns their scale.
func quantizeBlock(codes *[block / 2]byte, x []float32) float32 {
	var scaled [block]float32
	scale := maxAbs(x)
	if len(x) == block {
		inverse := 1 / max(scale, tiny)
		for i, v := range x {
			scaled[i] = v * inverse
		}
	} else { // bitsandbytes rounds differently in a last, short block
		scale = max(scale, tiny)
		for i, v := range x {
			scaled[i] = v / scale
		}
	}
	for i := range codes {
		codes[i] = nearestLevel(scaled[2*i])<<4 | nearestLevel(scaled[2*i+1])
	}
	return scale
}

func maxAbs(x []float32) float32 {
	var most uint32
	for _, v := range x {
		most = max(most, math.Float32bits(v)&^(1<<31))
	}
	return math.Float32frombits(most)
}

var levelBounds = [16]float32(append(midpoints(Levels[:]), 0))

// nearestLevel returns the code of the level nearest to v, or of the lower one in a tie. It is a binary search without
// branches, which random weights would mispredict: bound - v is negative exactly if v is above the bound.
func nearestLevel(v float32) byte {
	code := math.Float32bits(levelBounds[7]-v) >> 31 << 3
	code |= math.Float32bits(levelBounds[(code+3)&15]-v) >> 31 << 2
	code |= math.Float32bits(levelBounds[(code+1)&15]-v) >> 31 << 1
	return byte(code | math.Float32bits(levelBounds[code&15]-v)>>31)
}

// midpoints returns the values halfway between neighboring levels.
func midpoints(levels []float32) (list []float32) {
	for i, next := range levels[1:] {
		list = append(list, (levels[i]+next)/2)
	}
	return list
}

// quantizeScales stores the scales in 8 bits each, after subtracting their mean. It overwrites scales.
func (m *coarse) quantizeScales(scales []float32) {
	sum := 0.0
	for _, s := range scales {
		sum += float64(s)
	}
	m.Offset = float32(sum) / float32(len(scales))
	for i := range scales {
		scales[i] -= m.Offset
	}
	m.ScaleCodes, m.GroupScales = make([]byte, 0, len(scales)), make([]float32, 0, ceilDiv(len(scales), group))
	for part := range slices.Chunk(scales, group) {
		most := maxAbs(part)
		m.GroupScales = append(m.GroupScales, most)
		for _, s := range part {
			m.ScaleCodes = append(m.ScaleCodes, scaleCode(s, most))
		}
	}
}

// scaleCode returns the code of s, in a group whose largest magnitude is most. Like bitsandbytes on a CPU, it rounds to
// a 16-bit grid before it looks for the nearest level.
func scaleCode(s, most float32) byte {
	if most == 0 {
		return 0
	}
	const last = 1<<16 - 1
	v := min(max(float32(s*(1/max(most, tiny))), -1), 1)
	point := float32(math.Floor(float64(float32(float32((v+1)*0.5)*last) + 0.5)))
	code, _ := slices.BinarySearch(scaleBounds, float32(2*point)/last-1)
	return byte(code)
}

var (
	scaleLevels = dynamicLevels()
	scaleBounds = midpoints(scaleLevels)
)

// dynamicLevels returns the 256 values of the dynamic 8-bit type (Dettmers et al. 2022, arXiv 2110.02861), in order.
// Each of seven decades is cut into equal parts, twice as many as the decade below, and has their centers as levels.
func dynamicLevels() []float32 {
	const low = float32(0.1)
	levels := []float32{0, 1}
	for i, decade := range []float32{1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 1e-1, 1} {
		parts := 1 << i
		step, edges := float64((1-low)/float32(parts)), make([]float32, parts+1)
		for k := range edges { // from the nearer end, as PyTorch's linspace counts
			if edges[k] = float32(float64(low) + float64(step*float64(k))); k >= len(edges)/2 {
				edges[k] = float32(1 - float64(step*float64(parts-k)))
			}
		}
		for _, center := range midpoints(edges) {
			levels = append(levels, decade*center, -decade*center)
		}
	}
	slices.Sort(levels)
	return levels
}
