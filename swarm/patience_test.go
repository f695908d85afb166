package swarm

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"shoal/swarm/wire"
)

func TestPatience(t *testing.T) {
	const s = time.Second
	for _, x := range []struct {
		name string
		took []time.Duration
		want time.Duration // the result of limit(2 s)
	}{
		{"nobody has answered yet", nil, 2 * s},
		{"answers are fast", []time.Duration{s / 100, s / 100}, 2 * s},
		{"one answer was late", []time.Duration{s / 100, s / 100, 9 * s}, 2 * s},
		{"most answers are late", []time.Duration{s / 100, 3 * s, 2 * s}, 8 * s},
		{"they are fast again", []time.Duration{3 * s, 3 * s, 3 * s, 0, 0, 0, 0, 0, 0, 0, 0}, 2 * s},
		{"they take for ever", []time.Duration{99 * s}, maxPatience},
	} {
		var p patience
		for _, took := range x.took {
			p.answered(took)
		}
		if got := p.limit(2 * s); got != x.want {
			t.Errorf("%s: %v, want %v", x.name, got, x.want)
		}
	}
}

// When all machines are slow, members don't turn to carriers, which would only add load.
func TestNoRelayWhereAllAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8)
		var relays atomic.Int64
		c.opening = func(protocol string) {
			if protocol == wire.RelayProtocol {
				relays.Add(1)
			}
			time.Sleep(time.Second)
		}
		all := c.start()
		c.train(all...)
		c.running.Wait()
		c.same(all...)
		if s := c.nodes[0].Status(); len(s.Members) != 8 || len(s.Faults) != 0 {
			t.Errorf("status %+v", s)
		}
		if n := relays.Load(); n > 8 {
			t.Errorf("%d relay streams were opened", n)
		}
		c.close()
	})
}
