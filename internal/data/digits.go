package data

import (
	"fmt"
	"sync"

	"shoal/model"
)

// Drawing parameters for an image of 28 pixels. Lengths scale with the image size.
const (
	one      = 1 << 10            // a pixel in the fixed-point geometry
	maxShift = 2 * one            // in either direction, on each axis
	maxTurn  = 11438              // 10 degrees in 1/65536 radian
	maxGrow  = 7864               // 12% in 1/65536
	halfPen  = one * 11 / 10      // half the width of a stroke
	maxPen   = 16384              // 25% in 1/65536
	noise    = 13621              // scales bell to a standard deviation of 0.12, in 1/65536
	white    = 1 << 16            // the value of a pixel that a stroke covers
	mean     = white * 109 / 1000 // mean pixel value; with spread, it normalises inputs to mean 0, deviation 1
	spread   = white * 308 / 1000
)

// MaxImage is the largest width of an image that Digits draws.
const MaxImage = 1024

// DigitsConfig selects a range of generated digits.
type DigitsConfig struct {
	Seed  uint64 // each seed gives different digits
	Image int    // width and height in pixels, 1 to MaxImage; 0 means 28
	First uint64 // index of the first digit; see HeldOut
	Count int    // how many, at least 1
}

// HeldOut is the index of the first evaluation digit. No training set is large enough to reach it.
const HeldOut = 1 << 32

// Digits generates digits that look handwritten, drawing each when it is read. Digit i depends only on the seed and i,
// not on the number of samples or peers. Digits is safe for concurrent use.
type Digits struct {
	cfg    DigitsConfig
	glyphs [10][][][]point // [label][variant][stroke][corner]

	canvases sync.Pool // of *canvas
}

// NewDigits checks cfg and prepares the glyphs.
func NewDigits(cfg DigitsConfig) (*Digits, error) {
	if cfg.Image == 0 {
		cfg.Image = 28
	}
	if cfg.Image < 1 || cfg.Image > MaxImage {
		return nil, fmt.Errorf("digits: image is %d pixels wide: 1 to %d are allowed", cfg.Image, MaxImage)
	}
	if cfg.Count < 1 {
		return nil, fmt.Errorf("digits: count is %d: at least 1 is needed", cfg.Count)
	}
	d := &Digits{cfg: cfg}
	for label, variants := range glyphs() {
		for _, strokes := range variants {
			var flat [][]point
			for _, s := range strokes {
				flat = append(flat, s.flatten(cfg.Image))
			}
			d.glyphs[label] = append(d.glyphs[label], flat)
		}
	}
	return d, nil
}

// Len returns the number of digits.
func (d *Digits) Len() int { return d.cfg.Count }

// Spec describes a sample: one image, row by row, and its label.
func (d *Digits) Spec() model.Spec {
	return model.Spec{Floats: d.cfg.Image * d.cfg.Image, Labels: 1}
}

// Describe returns a canonical description of the digits, which is part of the run id. Its version must change whenever
// the drawings do.
func (d *Digits) Describe() string {
	return fmt.Sprintf("digits version 1 seed %d image %d first %d count %d",
		d.cfg.Seed, d.cfg.Image, d.cfg.First, d.cfg.Count)
}

// Read fills b with the digits at indices, each in [0, Len): Floats (N, Image*Image), normalised to a mean near 0 and a
// deviation near 1, and Labels (N). It reuses b's slices.
func (d *Digits) Read(indices []int, b *model.Batch) error {
	size := d.Spec().Floats
	for _, i := range indices {
		if i < 0 || i >= d.cfg.Count {
			return fmt.Errorf("digits: index %d is not in [0, %d)", i, d.cfg.Count)
		}
	}
	b.N, b.Tokens = len(indices), b.Tokens[:0]
	b.Floats = resize(b.Floats, len(indices)*size)
	b.Labels = resize(b.Labels, len(indices))
	c, ok := d.canvases.Get().(*canvas)
	if !ok {
		c = newCanvas(d.cfg.Image)
	}
	defer d.canvases.Put(c)
	for n, i := range indices {
		b.Labels[n] = int32(d.draw(c, d.cfg.First+uint64(i)))
		c.render(b.Floats[n*size : (n+1)*size])
	}
	return nil
}

// draw draws digit i and returns its label. Indices 0 to 9 use each label once, as do 10 to 19, and so on.
func (d *Digits) draw(c *canvas, i uint64) (label uint64) {
	key := mix(d.cfg.Seed)
	label = (i%10 + mix(key^i/10)%10) % 10
	r := rng{key: mix(key + i*golden)}

	image := int64(d.cfg.Image)
	variants := d.glyphs[label]
	glyph := variants[r.next()>>32*uint64(len(variants))>>32]
	shift := point{r.around(maxShift * image / 28), r.around(maxShift * image / 28)}
	turn, grow := r.around(maxTurn), white+r.around(maxGrow)
	pen := halfPen * image / 28 * (white + r.around(maxPen)) >> 16

	// Taylor series for sin and cos, accurate to 1/65536 up to 10 degrees. They are in 1/65536, scaled by grow.
	square := turn * turn >> 16
	sin := (turn - turn*square>>16/6) * grow >> 16
	cos := (white - square/2 + square*square>>16/24) * grow >> 16

	c.clear(r.next())
	for _, s := range glyph {
		var from point
		for k, p := range s {
			to := point{
				image*one/2 + shift.x + (p.x*cos-p.y*sin)>>16,
				image*one/2 + shift.y + (p.x*sin+p.y*cos)>>16,
			}
			if k > 0 {
				c.segment(from, to, pen)
			}
			from = to
		}
	}
	c.pen = pen
	return label
}

func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}
