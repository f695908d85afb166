package testnet

import (
	"context"
	"fmt"
	"slices"
)

// restored waits until all running peers are in the view, redundancy is restored and step is committed. It also returns
// when the run is over.
func (n *network) restored(ctx context.Context, step int) error {
	ok, err := n.pumpFor(ctx, wholeWithin, func() bool { return n.whole() && n.step >= step })
	if err != nil || ok || n.over() {
		return err
	}
	if n.whole() {
		return n.pump(ctx, func() bool { return n.step >= step })
	}
	return fmt.Errorf("testnet: redundancy is not restored after %v: %s", wholeWithin, n.describe())
}

// whole reports whether every running peer has confirmed full membership and redundancy since the last change.
func (n *network) whole() bool {
	alive := n.alive()
	var ids []string
	for _, p := range alive {
		ids = append(ids, p.id)
	}
	slices.Sort(ids)
	return len(alive) > 0 &&
		!slices.ContainsFunc(n.peers, func(p *peerState) bool { return p.fate == stopped || p.fate == leaving }) &&
		!slices.ContainsFunc(alive, func(p *peerState) bool { return p.seen.Before(n.changed) || !p.standing.whole(ids) })
}

// describe summarizes the run's state for an error message.
func (n *network) describe() string {
	p := n.speaker()
	if p == nil {
		return "nobody is left"
	}
	s := &p.standing
	text := fmt.Sprintf("step %d, %d peers running, peer %d sees view %d of %d peers, "+
		"redundancy %d of %d, %d ranges to fill, survives %d",
		n.step, len(n.alive()), p.peer, s.View, len(s.Members), s.Redundancy, s.Wanted, s.Fills, s.Promise)
	if s.Stuck != "" {
		text += ": " + s.Stuck
	}
	return text
}

// strike injects a fault and waits until the others have continued without the victim. If the victim doesn't reach the
// fault's phase in time, it is hit in whichever phase comes next.
func (n *network) strike(ctx context.Context, f Fault) (*injection, error) {
	h := n.arm(f)
	fired, err := n.pumpFor(ctx, reachWithin, func() bool { return h.fired })
	if err == nil && !fired && !n.over() {
		n.disarm(h)
		f.Phase = ""
		h = n.arm(f)
		fired, err = n.pumpFor(ctx, reachWithin, func() bool { return h.fired })
	}
	if err != nil || n.over() {
		return h, err
	}
	if !fired {
		return h, fmt.Errorf("testnet: --%s %s: no peer reached that point: %s", f.Kind, f, n.describe())
	}
	recovered, err := n.pumpFor(ctx, recoverWithin, func() bool { return n.recovered(h) })
	if err == nil && !recovered && !n.over() {
		err = fmt.Errorf("testnet: no step was committed for %v after --%s %s: %s", recoverWithin, f.Kind, f, n.describe())
	}
	return h, err
}

// hold pauses a peer between two steps until it is sent "go". It reports whether the peer paused in time.
func (n *network) hold(ctx context.Context, p *peerState) (bool, error) {
	n.holding = pausePoint{role: self, step: n.step + 1, phase: "commit"}.String()
	p.say("pause " + n.holding)
	held, err := n.pumpFor(ctx, reachWithin, func() bool { return n.holding == "" })
	if !held {
		n.holding = ""
		p.say("clear")
		p.say("go")
	}
	return held, err
}

// recovered reports whether the survivors have committed a step since the fault.
func (n *network) recovered(h *injection) bool {
	_, ok := recoveryTime(h, n.peers)
	return ok
}

// joinNow starts a peer and records it as a Join.
func (n *network) joinNow() error {
	n.plan(Fault{Kind: Join, Count: 1, Step: n.step})
	return n.joins()
}

// processes counts the live processes, including suspended ones.
func (n *network) processes() (count int) {
	for _, p := range n.peers {
		if p.fate != killed && p.fate != ended {
			count++
		}
	}
	return count
}
