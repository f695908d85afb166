//go:build !js

package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxPoints limits the points of a curve. Longer runs show the means of neighbouring steps.
const maxPoints = 600

// drawable bounds what can be plotted: values up to drawable, and ranges down to 1/drawable.
const drawable = 1e30

// xy is a point of a curve: a step, counted from 1, and a loss.
type xy struct{ X, Y float64 }

// curves returns the raw losses and their moving average. It skips losses that are not finite or too large to draw.
func (r *Report) curves() (raw, smooth []xy) {
	bucket := (len(r.Loss) + maxPoints - 1) / maxPoints
	for lo := 0; lo < len(r.Loss); lo += bucket {
		sum, n := 0.0, 0
		for _, v := range r.Loss[lo:min(lo+bucket, len(r.Loss))] {
			if math.Abs(v) <= drawable {
				sum += v
				n++
			}
		}
		if n > 0 {
			raw = append(raw, xy{float64(lo+1) + float64(bucket-1)/2, sum / float64(n)})
		}
	}
	reach := len(raw) / 60
	for i := range raw {
		// The window is symmetric, so the ends of the curve stay in place.
		k := min(reach, i, len(raw)-1-i)
		sum := 0.0
		for _, p := range raw[i-k : i+k+1] {
			sum += p.Y
		}
		smooth = append(smooth, xy{raw[i].X, sum / float64(2*k+1)})
	}
	return raw, smooth
}

// heldOut returns the held-out losses that can be drawn, thinned out to about maxPoints.
func (r *Report) heldOut() (points []xy) {
	every := len(r.Evals)/maxPoints + 1
	for i, v := range r.Evals {
		wanted := i%every == 0 || i == len(r.Evals)-1 || r.Kept != nil && v.Step == r.Kept.Step
		if wanted && math.Abs(float64(v.Loss)) <= drawable {
			points = append(points, xy{float64(v.Step), float64(v.Loss)})
		}
	}
	return points
}

// maxMarks is the most held-out losses that get a dot each.
const maxMarks = 50

// A chart is a laid-out loss curve, as SVG paths with y pointing down. Ticks are placed in percent, so the curve can
// stretch with the page while the labels keep their size.
type chart struct {
	Raw, Smooth string
	HeldOut     string // empty without evaluations
	Marks, Kept string // dots on HeldOut
	Dot         bool   // the curve is a single point
	XTicks      []tick
	YTicks      []tick
}

type tick struct {
	At    float64 // percent from the left or from the top
	Label string
}

// chart lays out the loss curve in an area of the given size. It returns nil if there is nothing to draw.
func (r *Report) chart(width, height float64) *chart {
	raw, smooth := r.curves()
	if len(raw) == 0 {
		return nil
	}
	low, high := 0.0, 0.0
	heldOut := r.heldOut()
	for _, p := range slices.Concat(raw, heldOut) {
		low, high = min(low, p.Y), max(high, p.Y)
	}
	if high-low < 1/drawable {
		high = low + 1
	}
	yTicks := ticks(low, high, 5)
	high = max(high, yTicks[len(yTicks)-1])
	x0, x1 := 1.0, max(2, float64(len(r.Loss)))
	if len(heldOut) > 0 {
		x0 = 0
	}
	across := func(x float64) float64 { return (x - x0) / (x1 - x0) }
	down := func(y float64) float64 { return (high - y) / (high - low) }

	place := func(p xy) (x, y float64) { return width * across(p.X), height * down(p.Y) }
	c := &chart{Raw: path(raw, place), Smooth: path(smooth, place), Dot: len(raw) == 1}
	c.HeldOut = path(heldOut, place)
	for _, p := range heldOut {
		if r.Kept != nil && p.X == float64(r.Kept.Step) {
			c.Kept = path([]xy{p}, place)
		} else if len(heldOut) <= maxMarks {
			c.Marks += path([]xy{p}, place)
		}
	}
	for _, x := range append([]float64{x0}, ticks(1, x1, 5)...) {
		if x >= x0 && x <= x1 && x == math.Trunc(x) {
			c.XTicks = append(c.XTicks, tick{100 * across(x), tickLabel(x)})
		}
	}
	for _, y := range yTicks {
		c.YTicks = append(c.YTicks, tick{100 * down(y), tickLabel(y)})
	}
	return c
}

func tickLabel(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }

// path returns an SVG path through points.
func path(points []xy, place func(xy) (x, y float64)) string {
	var b strings.Builder
	verb := 'M'
	if len(points) == 1 {
		points = append(points, points[0]) // a zero-length line with round caps shows as a dot
	}
	for _, p := range points {
		x, y := place(p)
		fmt.Fprintf(&b, "%c%.1f %.1f", verb, x, y)
		verb = 'L'
	}
	return b.String()
}

// ticks returns about n round numbers from lo to hi, spaced by 1, 2 or 5 times a power of ten. lo must be below hi. The
// last tick may be slightly above hi.
func ticks(lo, hi float64, n int) []float64 {
	step := math.Pow(10, math.Floor(math.Log10((hi-lo)/float64(n))))
	for _, k := range []float64{2, 2.5, 2} { // 2, 5, 10 times the power
		if (hi-lo)/step <= float64(n) {
			break
		}
		step *= k
	}
	var out []float64
	for i := math.Ceil(lo / step); len(out) <= n+2; i++ {
		if i*step > hi+step/2 {
			break
		}
		out = append(out, i*step)
	}
	if len(out) == 0 {
		out = []float64{lo, hi}
	}
	return out
}
