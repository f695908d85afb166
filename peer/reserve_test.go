package peer

import (
	"testing"
	"time"
)

// A reservation lasts an hour. It is renewed in time even if this device's clock is hours slow or fast.
func TestRenewAfter(t *testing.T) {
	for _, c := range []struct{ left, want time.Duration }{
		{time.Hour, 30 * time.Minute},
		{time.Hour + 2*time.Hour, 30 * time.Minute}, // slow
		{time.Hour - 2*time.Hour, time.Minute},      // fast
		{10 * time.Minute, 5 * time.Minute},
	} {
		if got := renewAfter(c.left); got != c.want {
			t.Errorf("%v left by the local clock: renewed after %v, want %v", c.left, got, c.want)
		}
	}
}
