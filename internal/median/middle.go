//go:build !js

package median

import "gonum.org/v1/gonum/stat"

// middle returns the two middle values, which are the same element if the count is odd.
func middle(sorted []float64) (low, high float64) {
	// For an even count, the empirical quantile steps from one middle value to the other just above 0.5.
	above := 0.5 + 0.25/float64(len(sorted))
	return stat.Quantile(0.5, stat.Empirical, sorted, nil), stat.Quantile(above, stat.Empirical, sorted, nil)
}
