package swarm

import (
	"context"
	"errors"
	"net"
	"time"

	"shoal/swarm/wire"
)

const (
	seekPause   = 500 * time.Millisecond // minimum wait before a search, after a dial or another search
	directDial  = time.Second            // timeout for probing the direct path
	directEvery = 50                     // ticks between tries to replace a carried stream with a direct one
)

// checkPaths looks for a better path to members that have gone quiet, and periodically to members that are reached
// through a carrier. It runs in the loop, once per tick.
func (n *Node) checkPaths() {
	n.ticks++
	for id, l := range n.links {
		l.checkPath(n.core.Quiet(id), n.ticks%directEvery == 0 && !l.up.Load())
	}
}

// checkPath starts a search for a better path if the member is quiet or a search is due. A path can fail silently: when
// a cable is pulled, nothing arrives and nothing is reset.
func (l *controlLink) checkPath(quiet, due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !quiet && !due && !l.due || l.seeking || l.conn == nil || l.ending || time.Since(l.since) < seekPause {
		return
	}
	l.seeking, l.due = true, false
	conn := l.conn
	l.n.tasks.Go(func() { l.seek(conn, quiet) })
}

// seek replaces conn with a better stream if it finds one.
func (l *controlLink) seek(conn net.Conn, quiet bool) {
	_, carried := conn.(*carriedConn)
	way := l.dialCarried
	if carried {
		way = l.dialDirect
	}
	better, err := way(l.n.ctx)

	l.mu.Lock()
	l.seeking, l.since = false, time.Now()
	replace := l.conn == conn && (err == nil || carried && quiet) // if a carrier is silent, another may work
	if replace {
		l.silent, l.instead = true, better
	}
	l.mu.Unlock()
	if carried && err != nil { // any direct data streams are dead too
		l.n.cfg.Transport.Drop(l.to.Peer)
	}
	switch {
	case !replace && better != nil:
		better.Close()
	case replace && carried:
		l.n.exchange.resetCarried(l.to.ID)
		conn.Close()
	case replace:
		l.n.cfg.Log.Info("the path to a peer is silent, and another member reaches it", "peer", l.to.Peer)
		l.n.cfg.Transport.Drop(l.to.Peer)
		conn.Close()
	}
}

// replacement returns and clears the stream that seek found, if any.
func (l *controlLink) replacement() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	conn := l.instead
	l.instead = nil
	return conn
}

// wasSilent reports whether seek closed the last stream. Such a close is no sign that the member is dead.
func (l *controlLink) wasSilent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	silent := l.silent
	l.silent = false
	return silent
}

// dialCarried returns a carried stream if the target answers through a carrier but not directly, which means that it is
// alive and the path is broken. The direct path gets a head start.
func (l *controlLink) dialCarried(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	direct := l.n.race(ctx, func() (net.Conn, error) { return l.dialDirect(ctx) })
	timer := time.NewTimer(l.n.patience.limit(directHeadStart))
	defer timer.Stop()
	select {
	case r := <-direct:
		if r.err == nil {
			r.conn.Close()
			return nil, errors.New("the direct path works")
		}
	case <-timer.C:
	}
	conn, err := l.n.openCarried(ctx, l.target(), wire.ControlProtocol)
	if err != nil {
		return nil, err
	}
	return l.greet(ctx, conn)
}

// dialDirect opens a control stream without a carrier.
func (l *controlLink) dialDirect(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, l.n.patience.limit(directDial))
	defer cancel()
	begin := time.Now()
	conn, err := l.n.cfg.Transport.Open(ctx, l.to.Peer, l.to.Addrs, wire.ControlProtocol)
	if err != nil {
		return nil, err
	}
	if conn, err = l.greet(ctx, conn); err == nil {
		l.n.patience.answered(time.Since(begin))
	}
	return conn, err
}

// carriedHere is a stream that a third member has carried to this one.
type carriedHere struct{ net.Conn }

// noteIncoming is called when a member opens a control stream to this one. If the stream in either direction is
// carried, the direct path may have changed, so the next tick probes it.
func (n *Node) noteIncoming(id uint64, carried bool) {
	n.call(func() {
		if l := n.links[id]; l != nil && (carried || !l.up.Load()) {
			l.mu.Lock()
			l.due = true
			l.mu.Unlock()
		}
	})
}

// reaches reports whether there is a direct control stream to a member.
func (n *Node) reaches(id uint64) (direct bool) {
	n.call(func() {
		l := n.links[id]
		direct = l != nil && l.up.Load()
	})
	return direct
}
