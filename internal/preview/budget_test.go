package preview

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// Whatever steps and answers cost, the answers stay within their share, apart from the first and last ones' grace.
// A run that has the time gets new answers at most of its evaluations.
func TestBudget(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 46))
			steps, step := 10*(1+r.IntN(20)), time.Duration(1<<r.IntN(14))*time.Millisecond
			token, gathering := time.Duration(1<<r.IntN(8))*time.Millisecond, time.Duration(r.IntN(3))*step/4
			b, passes := newBudget(steps), 0
			ask := func(s pass) {
				s.waited = true
				m := b.meter(t.Context(), s, 1)
				defer m.stop()
				for i, n := 0, 20+r.IntN(20); i < n; i++ {
					if time.Sleep(token); m.late(1) { // the clock is synctest's
						return
					}
				}
			}
			began := time.Now()
			ask(pass{before: true})
			first := b.spent
			for i := 1; i <= steps; i++ {
				time.Sleep(step)
				if b.advance(i); i%(steps/10) == 0 && i < steps && b.due(gathering) {
					ask(pass{gathering: gathering})
					passes++
				}
			}
			middle := b.spent - first
			ask(pass{last: true})
			share := time.Since(began) / timeShare
			share += share/20 + 2*token
			if b.spent > max(share, 2*(grace+token)+middle) || passes > 0 && first+middle > share {
				t.Errorf("seed %d: %v for answers, %v of it in the middle, in %v", seed, b.spent, middle, time.Since(began))
			}
			if share > 20*(40*token+gathering) && passes < 7 {
				t.Errorf("seed %d: only %d passes of %v a token in %v", seed, passes, token, time.Since(began))
			}
		})
	}
}
