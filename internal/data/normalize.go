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

// FromPixels returns an image of one byte per value in this package's pixel scale.
func FromPixels(pixels []byte) []float32 {
	image := make([]float32, len(pixels))
	for i, p := range pixels {
		image[i] = normal(int64(p) * white / 255)
	}
	return image
}

// ToPixels is the inverse of FromPixels.
func ToPixels(image []float32) []byte {
	pixels := make([]byte, len(image))
	for i, x := range image {
		pixels[i] = byte(min(max(math.Round((float64(x)*spread+mean)*255/white), 0), 255))
	}
	return pixels
}
