package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/swarm/member"
	"shoal/swarm/wire"
)

const (
	askWait    = 3 * time.Second // timeout for one member's answer during a recovery
	ballotWait = 6 * time.Second // how long a member waits for the recovered log after handing over its own
)

// ballot records whose recovery this member has promised to follow, and until when; see Recover. The loop owns it.
type ballot struct {
	generation, id uint64
	until          time.Time
}

func (b *ballot) open() bool { return time.Now().Before(b.until) }

// below reports whether b has expired or ranks no higher than (generation, id).
func (b *ballot) below(generation, id uint64) bool {
	return !b.open() || b.generation < generation || b.generation == generation && b.id <= id
}

// Recover starts a new generation of the run's log, with this member as the only voter (docs/internals/protocol.md,
// rule 19). It works only while the run is stuck. It continues from the most advanced log among the reachable members.
// If they don't hold the whole model, it goes back to the newest checkpoint that one of them can read. Unreachable
// members count as dead. If they return, they are told so and may join again.
//
// Two rounds ensure that concurrent recoveries among connected members produce one log. In the first, each member hands
// over its log, stops extending it, and promises to follow only this caller or one with a higher (generation, member
// id). So one of two callers is refused and gives up. A member whose log is making progress always refuses, so a live
// log is never replaced by an older one.
//
// In the second round, the winner adopts the new log and offers it to the others. Each adopts it at once, unless it has
// since promised to follow a higher caller. Such a member is offered the log again when a handshake shows that it is a
// generation behind.
func (n *Node) Recover(ctx context.Context) error {
	if !n.begin() {
		return ErrClosed
	}
	defer n.tasks.Done()
	ctx, cancel := context.WithTimeoutCause(ctx, ballotWait-time.Second,
		errors.New("swarm: recover: it took too long, try again"))
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()

	var err error
	var own []byte
	var generation uint64
	if !n.call(func() {
		if n.stuck == "" {
			err = errors.New("the run isn't stuck")
			return
		}
		generation = member.NextGeneration(n.core.Generation(), n.id)
		own, err = n.promise(generation, n.id)
	}) {
		return ErrClosed
	}
	if err != nil {
		return fmt.Errorf("swarm: recover: %w", err)
	}
	snapshots, alive, reads, err := n.collect(ctx, generation)
	if err != nil {
		n.call(func() { n.withdraw(generation) })
		return fmt.Errorf("swarm: recover: %w", err)
	}
	fresh, err := member.Recovered(append(snapshots, own), n.id, append(alive, n.id), reads)
	if err != nil {
		n.call(func() { n.withdraw(generation) })
		if n.cfg.LastResort != "" {
			err = fmt.Errorf("%w: %s", err, n.cfg.LastResort)
		}
		return fmt.Errorf("swarm: recover: %w", err)
	}
	if !n.call(func() { err = n.adopt(generation, n.id, fresh) }) {
		return ErrClosed
	}
	if err != nil {
		return fmt.Errorf("swarm: recover: %w", err)
	}
	n.offerAll(ctx, alive)
	return nil
}

// collect asks every other member for its log and its newest readable checkpoint. Members that don't answer count as
// dead. A refusal ends the recovery.
func (n *Node) collect(
	ctx context.Context, generation uint64,
) (snapshots [][]byte, alive []uint64, reads map[uint64]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	reads = map[uint64]string{}
	n.call(func() { reads[n.id] = n.core.CanRead() })
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, m := range n.others() {
		all.Go(func() {
			q := n.toMember(wire.ControlSnapshot, m.ID)
			q.Generation = generation
			answer, why := retryUnanswered(ctx, func() (*wire.Control, error) { return n.askMember(ctx, m, q) })
			mu.Lock()
			defer mu.Unlock()
			var no *memberRefusal
			switch {
			case why == nil && answer.Kind == wire.ControlAnswer:
				snapshots, alive = append(snapshots, answer.Body), append(alive, m.ID)
				reads[m.ID] = answer.Saved
			case errors.As(why, &no):
				err = no
			}
		})
	}
	all.Wait()
	slices.Sort(alive)
	return snapshots, alive, reads, err
}

// offerAll sends this member's log to the survivors.
func (n *Node) offerAll(ctx context.Context, alive []uint64) {
	var all sync.WaitGroup
	for _, m := range n.others() {
		if slices.Contains(alive, m.ID) {
			all.Go(func() { n.offerIn(ctx, m) })
		}
	}
	all.Wait()
}

// offer sends this member's log to a member that is a generation behind.
func (n *Node) offer(to Member) { n.offerIn(n.ctx, to) }

func (n *Node) offerIn(ctx context.Context, to Member) {
	if _, ok := n.known.Load().members[to.ID]; !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	m := n.toMember(wire.ControlAdopt, to.ID)
	n.call(func() { m.Body, m.Generation = n.core.Snapshot(), n.core.Generation() })
	if _, err := n.askMember(ctx, to, m); err != nil {
		n.cfg.Log.Warn("a member didn't take over the log", "peer", to.Peer, "err", err)
	}
}

// answerSnapshot answers the first round of another member's recovery.
func (n *Node) answerSnapshot(m *wire.Control) *wire.Control {
	answer := refusal(ErrClosed.Error())
	n.call(func() {
		b, err := n.promise(m.Generation, m.From)
		if err != nil {
			answer = refusal(err.Error())
			return
		}
		answer = &wire.Control{Kind: wire.ControlAnswer, Body: b, Saved: n.core.CanRead()}
	})
	return answer
}

// answerAdopt answers the second round of another member's recovery.
func (n *Node) answerAdopt(m *wire.Control) *wire.Control {
	answer := refusal(ErrClosed.Error())
	n.call(func() {
		if err := n.adopt(m.Generation, m.From, m.Body); err != nil {
			answer = refusal(err.Error())
			return
		}
		answer = &wire.Control{Kind: wire.ControlAccept}
	})
	return answer
}

// whyNotRecover returns why this member's log needs no recovery, or "". Knowing a leader isn't enough, because
// followers keep naming a leader that has stopped. It runs in the loop.
func (n *Node) whyNotRecover() string {
	if n.core.Leader() != 0 && n.stuck == "" && !n.core.CutOff() {
		return "the run isn't stuck"
	}
	return ""
}

// promise returns this member's log for a recovery and freezes it for ballotWait. It runs in the loop.
func (n *Node) promise(generation, id uint64) ([]byte, error) {
	if why := n.whyNotRecover(); why != "" {
		return nil, errors.New(why)
	}
	if !n.ballot.below(generation, id) {
		return nil, errors.New("another member is recovering the run")
	}
	n.ballot = ballot{generation, id, time.Now().Add(ballotWait)}
	return n.core.Snapshot(), nil
}

// withdraw ends this member's own recovery. It runs in the loop.
func (n *Node) withdraw(generation uint64) {
	if n.ballot.generation == generation && n.ballot.id == n.id {
		n.ballot = ballot{}
	}
}

// adopt switches to the log that member id has recovered. It runs in the loop.
func (n *Node) adopt(generation, id uint64, snapshot []byte) error {
	why := n.whyNotRecover()
	switch {
	case generation == n.core.Generation() && id != n.id: // already adopted; the sender missed the answer
		return nil
	case generation < n.core.Generation() && id != n.id:
		return fmt.Errorf("the offered log has generation %d, but this member's has %d", generation, n.core.Generation())
	case !n.ballot.below(generation, id):
		return errors.New("another member is recovering the run")
	case why != "":
		return errors.New(why)
	}
	n.ballot = ballot{}
	return n.core.Adopt(snapshot)
}
