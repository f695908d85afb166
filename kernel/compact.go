package kernel

// Compact is a view of frozen weights that take less room than float32. They are either BF16, or 4-bit codes in an I32
// buffer that holds the arguments of Dequantize one after another: 16 levels, the scales, and the codes.
type Compact struct {
	Half []uint16 // nil for codes

	Levels, Scales []float32
	Codes          []byte
}

const (
	codeLevels = 16
	blockWords = ScaleBlock / 8 // elements of an I32 buffer that hold a block's codes
)

// CodedLen returns the length of the I32 buffer that holds n weights as 4-bit codes.
func CodedLen(n int) int { return codeLevels + (n+ScaleBlock-1)/ScaleBlock*(1+blockWords) }

// ViewCompact interprets the bytes of a BF16 or I32 buffer, without a copy.
func ViewCompact(t DType, data []byte) Compact {
	if t == BF16 {
		return Compact{Half: View[uint16](data)}
	}
	words := Floats(data)
	codes := codeLevels + (len(words)-codeLevels)/(1+blockWords)
	return Compact{Levels: words[:codeLevels], Scales: words[codeLevels:codes], Codes: data[4*codes:]}
}

// CompactOps are a backend's ops if its products can read Compact weights. The device's MatMul then takes such a b for
// NN and NT, and gives the same bits as with b expanded by FromBF16 or Dequantize.
type CompactOps interface {
	MatMulCompact(t Trans, c, a, b Buffer, m, n, k int, accumulate bool)
}

// TakesCompact reports whether MatMul accepts Compact weights.
func (c *Checked) TakesCompact() bool {
	_, ok := c.Raw.(CompactOps)
	return ok
}
