package swarm

import (
	"context"
	"time"
)

// Router is a Transport that can reach a peer through a third one; peer.Host is one. It chooses the paths itself. A
// Node only tells it when a member has gone quiet, because heartbeats reveal a silent path long before the connection
// times out. The streams then move before the member is declared dead.
type Router interface {
	Transport
	// Broken reports whether the connection to peer is silent although a third peer still reaches it. If so, the next
	// Open after Drop takes another path.
	Broken(ctx context.Context, peer string) bool
	// Carrier returns the peer that carries the connection to peer, or "" if it is direct or there is none.
	Carrier(peer string) string
}

// movable is a stream that knows whether its connection has been replaced by another one.
type movable interface{ Moved() bool }

const seekPause = 500 * time.Millisecond // minimum wait before a path is checked, after a dial or another check

// checkPaths checks the paths to members that have gone quiet, and tells the core whether most paths are carried. It
// runs in the loop, once per tick.
func (n *Node) checkPaths() {
	router, ok := n.cfg.Transport.(Router)
	if !ok {
		return
	}
	carried := 0
	for id, l := range n.links {
		if n.core.Quiet(id) {
			l.checkPath(router)
		}
		if router.Carrier(l.to.Peer) != "" {
			carried++
		}
	}
	n.core.SetCarried(len(n.links) > 1 && 2*carried > len(n.links)) // two members share their one path
}

// checkPath drops the connection to the member if its path is broken.
func (l *controlLink) checkPath(router Router) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seeking || l.conn == nil || l.ending || time.Since(l.since) < seekPause {
		return
	}
	l.seeking = true
	conn := l.conn
	l.n.tasks.Go(func() {
		broken := router.Broken(l.n.ctx, l.to.Peer)
		l.mu.Lock()
		l.seeking, l.since = false, time.Now()
		broken = broken && l.conn == conn
		l.moved = l.moved || broken
		l.mu.Unlock()
		if broken {
			l.n.cfg.Log.Info("the path to a peer is silent, and another peer reaches it", "peer", l.to.Peer)
			router.Drop(l.to.Peer)
		}
	})
}

// wasMoved reports whether the last stream ended because its path was replaced. That is no sign of the member's death.
func (l *controlLink) wasMoved() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	moved := l.moved
	l.moved = false
	return moved
}
