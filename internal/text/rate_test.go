package text

import "testing"

func TestRate(t *testing.T) {
	for rate, want := range map[float64]string{0: "0", 0.0421: "0.042", 0.288: "0.29", 1.26: "1.3", 1234.4: "1234"} {
		if got := Rate(rate); got != want {
			t.Errorf("Rate(%v) = %q, want %q", rate, got, want)
		}
	}
}
