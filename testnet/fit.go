//go:build !js

package testnet

import "gonum.org/v1/gonum/stat"

// fitLine returns the slope of the least-squares line through the points, and the mean of y. The slope is 0 unless x
// has at least two distinct values.
func fitLine(x, y []float64) (slope, mean float64) {
	if len(x) == 0 {
		return 0, 0
	}
	if stat.Variance(x, nil) > 0 {
		_, slope = stat.LinearRegression(x, y, nil, false)
	}
	return slope, stat.Mean(y, nil)
}
