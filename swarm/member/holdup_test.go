package member

import (
	"fmt"
	"testing"
)

func inTicks(n uint64) string { return fmt.Sprintf("%d ticks", n) }

func TestHeldUp(t *testing.T) {
	for _, x := range []struct {
		name   string
		change func(c *Core, late *peer)
		want   string
	}{
		{"nobody waits", func(c *Core, p *peer) { p.waits = waits{}; c.waits = waits{} }, "all peers are working"},
		{"one is late", func(*Core, *peer) {}, "waiting for peer …00000003 (rank 2) (busy with: forward of unit 4)"},
		{"its machine is busy", func(_ *Core, p *peer) { p.silences.usual = 80 },
			"waiting for peer …00000003 (rank 2) (its answers take 80 ticks: that machine is busy)"},
		{"it is silent", func(c *Core, p *peer) { p.heard, c.tick = 3, 23 },
			"waiting for peer …00000003 (rank 2) (silent for 20 ticks)"},
		{"it says nothing", func(_ *Core, p *peer) { p.waits = waits{} }, "waiting for peer …00000003 (rank 2)"},
		{"all machines are busy", func(c *Core, p *peer) { p.waits, c.waits, c.usual = waits{}, waits{}, 6 },
			"answers take 6 ticks: the peers' machines are busy"},
		{"it has yet to begin", func(_ *Core, p *peer) { p.known = false },
			"waiting for peer …00000003 (rank 2) (not heard from yet)"},
	} {
		s := newCluster(t, 3)
		s.train, s.decided = false, never
		s.grow(3)
		c := s.cores[2] // it doesn't lead
		fence := c.Fence()
		c.waits = waits{fence: fence, phase: "gather", ids: []uint64{3}}
		c.peers[1].waits = waits{fence: fence, phase: "ready"}
		c.peers[3].waits = waits{fence: fence, phase: "forward", unit: 4}
		x.change(c, c.peers[3])
		if len(c.waits.ids) == 0 {
			c.peers[1].waits = waits{}
		}
		if got := c.HeldUp(inTicks); got != x.want {
			t.Errorf("%s: %q, want %q", x.name, got, x.want)
		}
	}
}

// Before the first view, the run waits for members that haven't confirmed the latest admission.
func TestHeldUpBeforeTheFirstView(t *testing.T) {
	s := newCluster(t, 5)
	s.grow(1)
	c := s.cores[1]
	for id := uint64(2); id <= 5; id++ {
		c.st.Members = append(c.st.Members, Member{ID: id, Peer: string(rune('a' + id))})
	}
	c.syncPeers()
	const want = "waiting for peer c, peer d and 2 more (not heard from yet)"
	if got := c.HeldUp(inTicks); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
