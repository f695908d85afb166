package ref

// RoPE applies rotary position embeddings (Su et al. 2021, arXiv 2104.09864) to x (rows, heads, d). Elements i and
// i+d/2 of a head, a and b, become a*cos - b*sin and b*cos + a*sin. inverse negates the sine.
func RoPE(x, table []float32, rows, heads, d, period int, inverse bool) {
	half := d / 2
	for h := range rows * heads {
		xh, angles := x[h*d:][:d], table[h/heads%period*d:][:d]
		for i := range half {
			a, b, cos, sin := xh[i], xh[half+i], angles[i], angles[half+i]
			if inverse {
				sin = -sin
			}
			xh[i], xh[half+i] = float32(a*cos)-float32(b*sin), float32(b*cos)+float32(a*sin)
		}
	}
}

// RoPEFrequencies returns 1 / theta^(2i/d) for i < d/2, in radians per position. theta must be positive and finite.
// The base, the exponent, the power and the quotient are each rounded to float32, as in Hugging Face's transformers.
func RoPEFrequencies(d int, theta float64) []float32 {
	freqs := make([]float32, d/2)
	for i := range freqs {
		freqs[i] = 1 / float32(powFraction(float64(float32(theta)), float32(2*i)/float32(d)))
	}
	return freqs
}

// RoPETable fills dst (positions, 2*len(freqs)) with RoPE's table, starting at position `first`. Each angle is the
// float32 product of position and frequency, because pretrained models were trained with that rounding. Angles beyond
// 2^24 give NaN: float32 can't tell such positions apart.
func RoPETable(dst, freqs []float32, first int) {
	half := len(freqs)
	for t := first; half > 0 && len(dst) > 0; t, dst = t+1, dst[2*half:] {
		for i, f := range freqs {
			angle := float64(float32(float32(t) * f))
			dst[i], dst[half+i] = float32(cosTurned(angle, 0)), float32(cosTurned(angle, -1))
		}
	}
}
