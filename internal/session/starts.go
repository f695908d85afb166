package session

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/mirror"
	"shoal/peer"
	"shoal/swarm"
)

const (
	askTimeout = 10 * time.Second // for a daemon's standing
	askRarely  = 30 * time.Second // the longest pause between two questions to a daemon that is away

	// closeSteps is the largest lead of the start with the higher id at which neither moves; see behind.
	closeSteps = 2
)

// errBehind is why a peer leaves its start. The other members see it as the reason.
var errBehind = errors.New("it moves to another start of the run, which is ahead")

// starts keeps in touch with the daemons that this peer has lost, and moves it to another start of the run if its own
// is behind (docs/internals/protocol.md, rule 56).
type starts struct {
	s     *session
	leave func(error)               // cancels the session
	ahead atomic.Pointer[peer.Link] // the start to move to
	poke  chan string               // asks for a look at once, and names a daemon to ask even if it isn't due

	first     atomic.Int64 // the step that the starting peer begins with
	gathering atomic.Bool
	ready     atomic.Bool // this peer is or was a member

	// Only watch uses these.
	asked     map[string]asking // by peer id
	toldAlone bool
}

// asking records the questions to a daemon that is away. first is zero if it has exited.
type asking struct{ first, last time.Time }

// behind reports whether a peer should leave its start for the other. Standings are compared at slightly different
// times, so two starts that are almost level could each find the other ahead. That is why neither moves while the one
// with the higher id leads by closeSteps or less.
func behind(own, other mirror.Standing) bool {
	switch {
	case own.Start == other.Start, own.Unsure && !own.Stuck, other.Unsure, other.Stuck:
		return false
	case own.Stuck: // it brings what it holds, and a start that gathers takes the newest
		return other.Gathering || other.Step >= own.Step
	case own.Start > other.Start:
		return other.Step >= own.Step
	}
	return other.Step > own.Step+closeSteps
}

// standing returns where this peer's start is.
func (w *starts) standing() mirror.Standing {
	s := w.s
	own := mirror.Standing{Start: s.task.Start, Addrs: s.host.Addrs(), Unsure: true}
	if !w.ready.Load() || s.stop.begun() || w.ahead.Load() != nil {
		return own
	}
	own.Step = cmp.Or(s.history.steps(), int(w.first.Load()))
	own.Gathering, own.Stuck = w.gathering.Load(), s.stop.stuck.Load()
	own.Unsure = own.Step == 0 && s.cfg.Joins() // a newcomer has yet to learn the step
	return own
}

// answer is told another daemon's standing, and returns this peer's.
func (w *starts) answer(from string, other mirror.Standing) mirror.Standing {
	own := w.standing()
	if !w.s.links.learn(swarm.Contact{Peer: from, Addrs: other.Addrs}) {
		return mirror.Standing{Start: own.Start, Unsure: true}
	}
	if other.Ahead != nil {
		w.s.links.learn(swarm.Contact{Peer: other.Ahead.Peer, Addrs: other.Ahead.Addrs})
		w.lookNow(other.Ahead.Peer)
	} else if behind(own, other) {
		w.lookNow(from)
	}
	return own
}

func (w *starts) lookNow(id string) {
	select {
	case w.poke <- id:
	default:
	}
}

// watch looks for other starts while a membership lasts.
func (w *starts) watch(node *swarm.Node) {
	w.ready.Store(true)
	for {
		w.look(node)
		select {
		case <-time.After(watchEvery):
		case id := <-w.poke:
			delete(w.asked, id)
		case <-node.Context().Done():
			return
		}
	}
}

// due returns the daemons to ask now: those that are no members, less often the longer they are away.
func (w *starts) due(members []swarm.Contact) (list []swarm.Contact) {
	s := w.s
	if s.job != nil { // a first peer that was restarted knows nobody
		if l, ok := s.host.Deposited(s.link.Code()); ok {
			s.links.learn(swarm.Contact{Peer: l.Peer, Addrs: l.Addrs})
		}
	}
	before, now := w.asked, time.Now()
	w.asked = map[string]asking{}
	for _, c := range s.links.now().Daemons {
		if hasContact(members, c.Peer) || c.Peer == s.host.Self() {
			continue
		}
		a, ok := before[c.Peer]
		if !ok {
			a.first = now
		}
		if now.Sub(a.last) >= min(now.Sub(a.first)/8, askRarely) {
			list = append(list, c)
		}
		w.asked[c.Peer] = a
	}
	return list
}

// reply is a daemon's standing, or why there is none.
type reply struct {
	swarm.Contact
	mirror.Standing
	err error
}

// ask tells the peers a standing, and collects theirs. It stops waiting at the first start that is ahead.
func (w *starts) ask(ctx context.Context, peers []swarm.Contact, own mirror.Standing) []reply {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	replies := make([]reply, len(peers))
	var asking sync.WaitGroup
	for i, c := range peers {
		asking.Go(func() {
			if w.exited(ctx, c) {
				replies[i] = reply{Contact: c, err: peer.ErrRefused}
				return
			}
			client := w.s.copies.client(ctx, c)
			defer client.Close()
			client.Heard = nil // the same peer in another start is no sign of its member's life
			other, err := client.Compare(own)
			if replies[i] = (reply{c, other, err}); err == nil && behind(own, other) {
				cancel()
			}
		})
	}
	asking.Wait()
	return replies
}

// exited reports whether all ports of a former member refuse connections. A dial would take seconds to find that out,
// because the host has forgotten where that peer was.
func (w *starts) exited(ctx context.Context, c swarm.Contact) bool {
	if w.s.isMember(c.Peer) || w.s.host.Connected(c.Peer) {
		return false
	}
	ports := peer.Knock(ctx, c.Addrs)
	return len(ports) > 0 && !slices.ContainsFunc(ports, func(k peer.Knocked) bool { return k.Result != peer.Refused })
}

func (w *starts) look(node *swarm.Node) {
	s, ctx := w.s, node.Context()
	s.links.note(s)
	own, members := w.standing(), s.chunks.members()
	members = slices.DeleteFunc(members, func(c swarm.Contact) bool { return c.Peer == s.host.Self() })
	peers := w.due(members)
	if own.Stuck {
		peers = append(peers, members...)
	}
	replies := w.ask(ctx, peers, own)
	for _, r := range replies {
		if a, away := w.asked[r.Peer]; away {
			if a.last = time.Now(); errors.Is(r.err, peer.ErrRefused) { // it calls when it starts again
				a.first = time.Time{}
			}
			w.asked[r.Peer] = a
		}
		if r.err == nil && behind(w.standing(), r.Standing) {
			w.move(ctx, r)
			return
		}
	}
	if own.Stuck && ctx.Err() == nil {
		w.goOnWithout(node, replies[len(replies)-len(members):])
	}
}

// move leaves this start for the one of a reply. The other members decide for themselves, because this peer may have
// slept through steps that they have made.
func (w *starts) move(ctx context.Context, to reply) {
	s, own := w.s, w.standing()
	l := s.link
	l.Peer, l.Addrs = to.Peer, to.Contact.Addrs
	if l.Check() != nil || !w.ahead.CompareAndSwap(nil, &l) {
		return
	}
	if own.Stuck {
		s.notice("peer %s has resumed the run: joining it", swarm.Short(l.Peer))
	} else {
		s.notice("peer %s is in another start of this run, at step %d, and this one is at step %d: joining the other",
			swarm.Short(l.Peer), to.Step, own.Step)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		own = w.standing()
		own.Ahead = &mirror.Arrival{Peer: l.Peer, Addrs: l.Addrs}
		w.ask(ctx, s.otherDaemons(), own)
	}
	w.leave(errBehind)
}

// goOnWithout recovers a stuck run if the processes of all missing members are known to have ended. Silent members
// might be continuing on their own, so only a person may recover without them. A person is also asked if the others
// may simply have finished.
func (w *starts) goOnWithout(node *swarm.Node, members []reply) {
	s := w.s
	elsewhere, here := false, 0
	for _, r := range members {
		switch {
		case r.err == nil && r.Start != s.task.Start:
			if elsewhere = true; r.Unsure { // it may be about to gather, and then this peer brings it what it holds
				return
			}
		case errors.Is(r.err, peer.ErrRefused), errors.Is(r.err, peer.ErrWrongPeer):
		case r.err == nil && r.Peer > s.host.Self(), errors.Is(r.err, peer.ErrProtocol): // the lowest daemon recovers
			here++
		default:
			return
		}
	}
	switch {
	case node.Status().Leader != "":
	case elsewhere || s.job != nil:
		if err := node.Recover(node.Context()); err != nil {
			s.cfg.Log.Warn("the run was not recovered", "err", err)
		}
	case here == 0 && !w.toldAlone:
		if note := s.stop.heirNote(); note != "" {
			w.toldAlone = true
			s.notice("all other peers have exited%s; otherwise `shoal recover` computes the rest here", note)
		}
	}
}
