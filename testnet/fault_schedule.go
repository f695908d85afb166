package testnet

import (
	"fmt"
	"slices"
	"time"
)

const (
	groupWait = time.Second      // how long simultaneous faults wait for each other's victims
	leaveWait = 10 * time.Second // how long a peer may take to leave
)

// injection is a planned fault and its progress.
type injection struct {
	Fault
	victim *peerState // the peer that has paused or was hit; for a Join, the new peer
	phase  string     // the phase in which it was hit
	step   int
	fired  bool
	at     int64 // when the fault fired, in Unix nanoseconds
}

// plan adds a fault. Only processes that start later learn its pause point.
func (n *network) plan(f Fault) *injection {
	h := &injection{Fault: f}
	n.injections = append(n.injections, h)
	return h
}

// arm adds a fault and sends its pause point to the running processes.
func (n *network) arm(f Fault) *injection {
	h := n.plan(f)
	for _, p := range n.alive() {
		if h.may(p.peer) {
			p.say("pause " + f.pause().String())
		}
	}
	return h
}

// disarm cancels a fault that has not fired.
func (n *network) disarm(h *injection) {
	n.injections = slices.DeleteFunc(n.injections, func(g *injection) bool { return g == h })
	for _, p := range n.alive() {
		p.say("clear")
		p.say("go")
	}
}

// may reports whether the fault may hit a peer.
func (h *injection) may(peer int) bool {
	return h.Kind != Join && (h.Role != "" || h.Fault.Peer == peer)
}

// pauses returns the pause points for a peer that is about to start.
func (n *network) pauses(peer int) (points []string) {
	for _, h := range n.injections {
		if h.victim == nil && h.may(peer) {
			points = append(points, h.pause().String())
		}
	}
	return points
}

// reached handles a peer that has paused at a point. If no fault is pending there, it lets the peer continue.
func (n *network) reached(p *peerState, at *atEvent) error {
	if at.Point == n.holding {
		n.holding = ""
		return nil
	}
	i := slices.IndexFunc(n.injections, func(h *injection) bool {
		return h.victim == nil && h.may(p.peer) && h.pause().String() == at.Point
	})
	if i < 0 || p.fate != running {
		p.say("go")
		return nil
	}
	h := n.injections[i]
	h.victim, h.step, h.phase = p, at.Step, at.Phase
	group := n.group(h)
	if slices.ContainsFunc(group, func(g *injection) bool { return g.victim == nil }) {
		n.after(groupWait, func() error { return n.fire(group) })
		return nil
	}
	return n.fire(group)
}

// group returns the faults that are meant to happen at the same moment as h, including h.
func (n *network) group(h *injection) (list []*injection) {
	for _, g := range n.injections {
		if g == h || g.together(&h.Fault) {
			list = append(list, g)
		}
	}
	return list
}

// fire injects those faults of the group whose victims have paused.
func (n *network) fire(group []*injection) error {
	for _, h := range group {
		if h.victim == nil || h.fired {
			continue
		}
		n.changed = time.Now()
		h.fired, h.at = true, n.changed.UnixNano()
		if err := n.hit(h); err != nil {
			return fmt.Errorf("testnet: --%s %s: peer %d: %w", h.Kind, h.Fault, h.victim.peer, err)
		}
	}
	return nil
}

// hit sends the fault's signal to the victim.
func (n *network) hit(h *injection) error {
	p := h.victim
	switch h.Kind {
	case Kill:
		p.fate = killed
		p.kill()
	case Stop:
		p.fate = stopped
		p.stops++
		p.thaws = h.For > 0
		if err := p.freeze(); err != nil {
			return err
		}
		if h.For > 0 {
			n.after(h.For, func() error { return n.resume(p) })
		}
	case Leave:
		p.fate = leaving
		if err := p.interrupt(); err != nil {
			return err
		}
		p.say("go")
		p.due = time.Now().Add(leaveWait)
		n.after(leaveWait, func() error {
			if p.due.IsZero() || p.fate != leaving {
				return nil
			}
			return fmt.Errorf("testnet: peer %d was told to leave and is still there after %v", p.peer, leaveWait)
		})
	}
	return nil
}

// resume lets a suspended peer continue.
func (n *network) resume(p *peerState) error {
	if p.fate != stopped {
		return nil
	}
	p.fate, n.changed = running, time.Now()
	err := p.thaw()
	p.say("go")
	return err
}

// joins starts the processes whose step has been committed.
func (n *network) joins() error {
	for _, h := range slices.Clone(n.injections) {
		if h.Kind != Join || h.fired || n.step < h.Step {
			continue
		}
		h.fired = true
		for i := range h.Count {
			g := h
			if i > 0 { // each new peer gets its own row in the report
				g = &injection{Fault: h.Fault, fired: true}
				n.injections = append(n.injections, g)
			}
			p, err := n.join()
			if err != nil {
				return err
			}
			g.victim, g.step, g.at = p, h.Step, p.began.UnixNano()
		}
	}
	return nil
}

// missed returns an error for the first fault that never fired, or nil.
func (n *network) missed() error {
	for _, h := range n.injections {
		if !h.fired {
			return fmt.Errorf("testnet: --%s %s: the run ended before any peer reached that point", h.Kind, h.Fault)
		}
	}
	return nil
}
