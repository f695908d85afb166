package patience

import (
	"testing"
	"time"
)

func TestPatience(t *testing.T) {
	const s = time.Second
	for _, x := range []struct {
		name string
		took []time.Duration
		want time.Duration // the result of Limit(2 s)
	}{
		{"nobody has answered yet", nil, 2 * s},
		{"answers are fast", []time.Duration{s / 100, s / 100}, 2 * s},
		{"one answer was late", []time.Duration{s / 100, s / 100, 9 * s}, 2 * s},
		{"most answers are late", []time.Duration{s / 100, 3 * s, 2 * s}, 8 * s},
		{"they are fast again", []time.Duration{3 * s, 3 * s, 3 * s, 0, 0, 0, 0, 0, 0, 0, 0}, 2 * s},
		{"they take for ever", []time.Duration{99 * s}, maxPatience},
	} {
		var p Patience
		for _, took := range x.took {
			p.Answered(took)
		}
		if got := p.Limit(2 * s); got != x.want {
			t.Errorf("%s: %v, want %v", x.name, got, x.want)
		}
	}
}
