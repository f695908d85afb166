package swarm

import (
	"context"
	"testing"
	"testing/synctest"
)

// detours is a Router that has another path to one peer.
type detours struct {
	refusing
	c  *cluster
	to string
}

func (d detours) Broken(_ context.Context, peer string) bool { return peer == d.to }
func (d detours) Carrier(string) string                      { return "" }
func (d detours) Drop(peer string)                           { d.c.net.Unmute(d.Self(), peer) }

// A path can fail silently, as when a cable is pulled. The streams move before anybody is declared dead, whether or not
// the leader is affected.
func TestSilentPath(t *testing.T) {
	for _, pair := range [][2]int{{1, 2}, {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			c.wrap = func(i int, h refusing) Transport { return detours{h, c, peerName(pair[0] + pair[1] - i)} }
			all := c.start()
			c.train(all...)
			c.warmUp(all[0])
			c.net.Mute(peerName(pair[0]), peerName(pair[1]))
			c.running.Wait()
			if s := c.nodes[0].Status(); len(s.Members) != 3 || s.View != 1 || len(s.Faults) != 0 {
				t.Errorf("status %+v", s)
			}
			c.same(all...)
			c.close()
		})
	}
}

// If nobody hears from a member, there is no other path, and the member is removed as usual.
func TestNoPathToTheSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		c.wrap = func(_ int, h refusing) Transport { return detours{h, c, ""} }
		all := c.start()
		c.train(all...)
		c.warmUp(all[0])
		for i := range 3 {
			c.net.Mute(peerName(i), peerName(3))
		}
		c.awaitRemoval(all[0])
		c.finish(all[:3]...)
		for i := range 3 {
			c.net.Unmute(peerName(i), peerName(3))
		}
		c.close()
		c.running.Wait()
	})
}
