package member

import (
	"slices"
	"testing"
)

// A member whose Ready comes late is marked slow. It hands over its ranges, and steps no longer wait for it.
func TestStraggler(t *testing.T) {
	s := newCluster(t, 3)
	s.config = func(c *Config) {
		c.Standby = true
		c.Judge = func(a Attempt) Decision {
			slow := slices.Clone(a.Slow)
			for r, lag := range a.Lag {
				slow[r] = slow[r] || lag > 0
			}
			return Decision{Kind: EntryCommit, Payload: a.Readies[0], Slow: slow}
		}
	}
	s.grow(3)
	s.ticks(5)
	s.idle[3] = true
	s.ticks(7)
	s.idle[3] = false
	s.work(3)
	s.until(10, "it stands by", func() bool { return s.view(3).Standby })
	s.idle[3] = true
	step := s.step(1)
	s.ticks(10)
	if c := s.cores[1]; s.step(1) < step+5 || !slices.Equal(c.st.Slow, []uint64{3}) || c.Redundancy() != 1 {
		t.Errorf("from step %d to %d; slow: %v; %d backups", step, s.step(1), c.st.Slow, c.Redundancy())
	}
}
