package setting

import "math"

// RoundUp rounds a positive offer up to the digits that report.Bytes shows, so that the printed figure is enough.
func RoundUp(bytes int64) int64 {
	value, unit := float64(bytes), 1.0
	for value/unit >= 999.5 {
		unit *= 1024
	}
	digit := unit * math.Pow(10, max(0, math.Floor(math.Log10(value/unit)))-2)
	return int64(math.Ceil(math.Ceil(value/digit-1e-9) * digit))
}
