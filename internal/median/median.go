// Package median computes medians of unsorted measurements, which must not be NaN.
package median

import (
	"math"
	"slices"
)

// Of returns the median of x, or NaN if x is empty. For an even count it is the mean of the two middle values.
// It does not modify x.
func Of(x []float64) float64 {
	if len(x) == 0 {
		return math.NaN()
	}
	low, high := middle(slices.Sorted(slices.Values(x)))
	return (low + high) / 2
}

// High is like Of, but returns the larger of the two middle values. x must not be empty.
func High[T ~int | ~int64 | ~float64](x []T) T {
	sorted := make([]float64, len(x))
	for i, v := range x {
		sorted[i] = float64(v)
	}
	slices.Sort(sorted)
	_, high := middle(sorted)
	return T(high)
}
