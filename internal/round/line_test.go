package round

import (
	"testing"
	"time"
)

// A site is asked to go only if the rounds would be shorter without it.
func TestSlowLineIsFound(t *testing.T) {
	const pace, slow, bearable = 0.125, 4 * time.Second, 2 * time.Second // an island takes 1.5 s
	for name, c := range map[string]struct {
		islands int
		uploads []time.Duration
		second  float64 // how much slower the second site computes
		want    int     // the site that is asked to go, or -1
	}{
		"a line that costs less than it saves": {2, []time.Duration{0, bearable}, 1, -1},
		"the second of two":                    {2, []time.Duration{0, slow}, 1, 1},
		"two share one line":                   {2, []time.Duration{slow, 0}, 1, 1},
		"one of four":                          {3, []time.Duration{0, slow, 0, 0}, 1, 1},
		"the board's own":                      {3, []time.Duration{slow, 0, 0, 0}, 1, 0},
		"all are slow":                         {3, []time.Duration{slow, slow, slow, slow}, 1, -1},
		"a slow device on a fast line":         {2, []time.Duration{0, 0}, 10, -1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, setup{islands: c.islands, rounds: 5, want: len(c.uploads)}, func(m *sim) {
				for i, upload := range c.uploads {
					m.add(AsSite, func(a *actor) {
						if a.upload, a.slow = upload, pace; i == 1 {
							a.slow *= c.second
						}
					})
				}
				m.finish()
				m.read(func() {
					for i, a := range m.actors {
						if l := a.slowLine; (l.Costs > l.Saves) != (i == c.want) {
							t.Errorf("site %d was told %+v", i, l)
						}
					}
				})
			})
		})
	}
}

func TestOneSlowRoundIsForgiven(t *testing.T) {
	b, sites := newTable(2, 0), []string{"s", "s2"}
	for round, waited := range []time.Duration{time.Minute, 0, time.Minute, time.Minute} {
		start := Hash{byte(round + 10)}
		b.begin(sites, start, round*inner, inner, b.now)
		for _, site := range sites {
			b.reports[site] = report{Start: start, Waited: map[string]time.Duration{"s2": waited},
				Devices: []presence{{who(site), activity{Start: start, Pace: stepTime}}}}
		}
		b.plan(sites, b.now) // planning again doesn't count as another round
		if got := b.plan(sites, b.now).Slow; (got != nil) != (round == 3) {
			t.Errorf("after round %d: %+v", round+1, got)
		}
	}
}
