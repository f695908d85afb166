package swarm

import (
	"context"
	"slices"
	"time"
)

// Readmit lifts a peer's ban, and returns once the log has recorded that.
func (n *Node) Readmit(ctx context.Context, peer string) error {
	again := time.NewTicker(n.cfg.Tick)
	defer again.Stop()
	for slices.ContainsFunc(n.known.Load().bans, func(b Ban) bool { return b.Peer == peer }) {
		if !n.call(func() { n.core.Readmit(peer) }) {
			return ErrClosed
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
