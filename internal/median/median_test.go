package median

import (
	"math"
	"slices"
	"testing"
)

func TestOf(t *testing.T) {
	for _, c := range []struct {
		x    []float64
		want float64
	}{{[]float64{5}, 5}, {[]float64{3, 1}, 2}, {[]float64{9, 1, 4}, 4}, {[]float64{4, 8, 1, 2}, 3}} {
		before := slices.Clone(c.x)
		if got := Of(c.x); got != c.want || !slices.Equal(c.x, before) {
			t.Errorf("Of(%v) = %v, want %v; input afterwards: %v", before, got, c.want, c.x)
		}
	}
	if got := Of(nil); !math.IsNaN(got) {
		t.Errorf("Of(nil) = %v, want NaN", got)
	}
}

func TestOddAndEvenCounts(t *testing.T) {
	var x []float64
	for n := 1; n <= 200; n++ {
		x = slices.Insert(x, 0, float64(n-1))
		if Of(x) != float64(n-1)/2 || High(x) != float64(n/2) {
			t.Errorf("0 to %d: Of = %v, High = %v", n-1, Of(x), High(x))
		}
	}
}
