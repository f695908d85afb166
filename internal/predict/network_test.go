package predict

import "testing"

func TestStepTime(t *testing.T) {
	r := Rehearsal{Step: 1, Update: 0.25}
	for _, c := range []struct {
		name string
		n    networkTimes
		want float64
	}{
		{"no network", networkTimes{}, 1},
		{"hidden behind computing", networkTimes{bytes: 0.5, start: 0.0625, first: 0.0625, last: 0.0625}, 1.125},
		{"hides computing", networkTimes{bytes: 2, start: 0.5, first: 0.5, last: 0.5}, 2.75},
		{"with the commit", networkTimes{bytes: 2, end: 0.5}, 2.75},
		{"gradients wait for the forward pass", networkTimes{bytes: 2, back: 2 - 1.0/3, first: 0.5}, 2.75},
		{"with a pause", networkTimes{bytes: 2, pause: 0.125}, 2.375},
	} {
		if got := c.n.step(r); got != c.want {
			t.Errorf("%s: %v s, want %v", c.name, got, c.want)
		}
	}
	for _, c := range []struct{ peers, want int }{{1, 0}, {2, 4}, {4, 6}} {
		if got := messages(c.peers); got != c.want {
			t.Errorf("%d peers: %d messages, want %d", c.peers, got, c.want)
		}
	}
}
