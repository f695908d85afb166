package swarm

import (
	"time"

	"shoal/internal/text"
	"shoal/swarm/member"
	"shoal/swarm/wire"
)

// maxGap is the longest normal time between two ticks, in ticks. A longer gap means that the process was stopped.
const maxGap = 5

// loop owns the core: nobody else touches it.
func (n *Node) loop() {
	ticker := time.NewTicker(n.cfg.Tick)
	defer ticker.Stop()
	last := time.Now()
	for {
		select {
		case <-n.ctx.Done():
			return
		case m := <-n.inbox:
			n.step(m)
		case f := <-n.calls:
			f()
		case <-ticker.C:
			now := time.Now()
			n.tick(now.Sub(last))
			last = now
		}
		n.flush()
	}
}

// step passes a message to the core. It drops messages of other generations, and Raft messages during a recovery.
func (n *Node) step(m *wire.Control) {
	if m.Generation != n.core.Generation() || m.Kind == wire.ControlRaft && n.ballot.open() {
		return
	}
	n.core.Step(m)
}

// tick advances the core's clock. After a gap it first handles the waiting messages and restarts the deadlines, so that
// no other member is blamed for the silence (docs/internals/protocol.md, rule 14).
func (n *Node) tick(since time.Duration) {
	if since > maxGap*n.cfg.Tick {
		for len(n.inbox) > 0 {
			n.step(<-n.inbox)
		}
		n.core.Resume()
	}
	// Tensor data is a sign of life: control messages share a connection with it, and may be stuck behind it.
	for _, id := range n.exchange.heard() {
		n.core.Alive(id)
	}
	for _, m := range n.core.Members() {
		if _, ok := n.heard.LoadAndDelete(m.Peer); ok {
			n.core.Alive(m.ID)
		}
	}
	doing := n.doing.Load()
	fence, ids := n.exchange.waiting(doing.reducing())
	n.core.SetWaiting(fence, doing.name, doing.unit, ids)
	if o := n.exchange.offence(); o != nil {
		n.core.Accuse(o.fence, o.member, o.what)
	}
	n.core.SetUntimed(n.untimed.Load())
	n.core.Tick()
	if n.core.Untimed() {
		n.stall.untimed(time.Now())
	}
	n.checkPaths()
	n.tellStalled()
}

// reducing returns the unit whose gradients the caller is waiting for, or -1.
func (p *phase) reducing() int {
	switch p.name {
	case "reduce":
		return p.unit
	case "activations": // any member of a pipeline may be holding them up, and none has given a gradient of this unit
		return maxTag
	}
	return -1
}

// call runs f in the loop and waits for it. It returns false if the loop has ended.
func (n *Node) call(f func()) bool {
	done := make(chan struct{})
	select {
	case n.calls <- func() { f(); close(done) }:
		<-done
		return true
	case <-n.ctx.Done():
		return false
	}
}

// flush sends the core's messages and handles its events. It adds links before the events and removes links after them,
// so that every member of a running attempt has a link.
func (n *Node) flush() {
	for {
		out := n.core.Take()
		if len(out.Messages) == 0 && len(out.Events) == 0 {
			break
		}
		n.publish()
		n.addLinks()
		for _, m := range out.Messages {
			if l := n.links[m.To]; l != nil && !l.push(m) && m.Kind == wire.ControlRaft {
				n.core.Unreachable(m.To)
			}
		}
		for _, e := range out.Events {
			n.handle(e)
		}
	}
	n.publish()
	n.removeLinks()
	if n.core.Finished() {
		closeOnce(n.finished)
	}
	if n.core.Stays() {
		closeOnce(n.stays)
	}
	if n.core.Left() && closeOnce(n.left) {
		n.update(func() { n.away, n.deserted = true, n.core.Deserted() })
	}
}

// closeOnce closes c if it is open, and reports whether it was. Only the loop may call it.
func closeOnce(c chan struct{}) bool {
	select {
	case <-c:
		return false
	default:
		close(c)
		return true
	}
}

func (n *Node) handle(e member.Event) {
	switch e := e.(type) {
	case member.Waiting:
		if e.Have >= e.Want {
			n.stall.begin(time.Now())
		}
		if n.cfg.OnWait != nil {
			n.cfg.OnWait(e.Have, e.Want)
		}
	case member.Admitted:
		n.answerJoin(e.ID, &wire.Control{Kind: wire.ControlWelcome, To: e.ID, Body: e.Snapshot})
	case member.Refused:
		n.answerJoin(e.ID, n.refuseJoin(e.ID, e.Reason))
	case member.Ended:
		n.enter(e.Entry)
	case member.Stuck:
		n.stuck = e.Reason
		if n.cfg.OnStuck != nil {
			n.cfg.OnStuck(e.Reason)
		}
	case member.Stopped:
		n.fail(&StoppedError{Peer: e.Peer, Rank: e.Rank, Reason: text.Line(e.Reason), Local: e.Local, Gone: e.Gone,
			Banned: e.Banned})
	}
}

// enter begins the attempt that an entry names.
func (n *Node) enter(e Entry) {
	if e.Kind == EntryCommit || e.Kind == EntryDone {
		n.stall.stepped(time.Now(), e.Kind == EntryDone)
	}
	n.exchange.advance(e.Fence, e.Kind == EntryCommit || e.Kind == EntryRetry || e.Kind == EntryDone)
	n.update(func() {
		if !n.away { // no more entries after ErrLeft
			n.entries = append(n.entries, e)
		}
		n.done = n.done || e.Kind == EntryDone
	})
}

// fail ends the run on this peer and wakes all waiters.
func (n *Node) fail(err error) {
	n.update(func() {
		if n.err == nil {
			n.err = err
		}
	})
	n.end(err)
	n.exchange.abort(err)
}

// publish updates the roster that the other goroutines read.
func (n *Node) publish() {
	old, lead := n.known.Load(), n.core.Leader()
	if old != nil && old.applied == n.core.Applied() && old.generation == n.core.Generation() && old.leader.ID == lead {
		return
	}
	members := n.core.Members()
	r := &roster{run: n.core.Run(), applied: n.core.Applied(), generation: n.core.Generation(),
		members: make(map[uint64]Member, len(members))}
	for _, m := range members {
		r.members[m.ID] = m
	}
	r.leader, r.bans = r.members[lead], n.core.Bans()
	n.known.Store(r)
	if old != nil && old.generation != r.generation {
		n.resetStreams(r.generation)
	}
}
