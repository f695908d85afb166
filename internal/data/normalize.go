package data

import "math"

// Normalize converts images from this package's pixel scale to the scale that a pretrained model expects. A value v
// from 0 to 1 in channel c becomes (v - means[c]) / stds[c]. pixels is the size of one channel of one image.
func Normalize(images []float32, pixels int, means, stds []float32) {
	for i, x := range images {
		c := i / pixels % len(means)
		value := int64(math.Round(float64(x)*spread)) + mean // undoes normal exactly
		images[i] = (float32(float32(value)/white) - means[c]) / stds[c]
	}
}
