package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/swarm/wire"
)

// memberRefusal is another member's refusal of a request.
type memberRefusal struct{ peer, reason string }

func (e *memberRefusal) Error() string {
	return fmt.Sprintf("peer %s says: %s", Short(e.peer), e.reason)
}

// askMember opens a control stream to another member for one request and its answer.
func (n *Node) askMember(ctx context.Context, to Member, m *wire.Control) (*wire.Control, error) {
	conn, err := n.cfg.Transport.Open(ctx, to.Peer, to.Addrs, wire.ControlProtocol)
	if err != nil {
		return nil, fmt.Errorf("ask peer %s: %w", to.Short(), err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	answer, err := ask(conn, m)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, unansweredError{fmt.Errorf("ask peer %s: %w", to.Short(), err)}
	case answer.Kind == wire.ControlRefused:
		return nil, &memberRefusal{to.Peer, answer.Reason}
	}
	return answer, nil
}

// answerMember answers a request made with askMember.
func (n *Node) answerMember(peer string, m *wire.Control) *wire.Control {
	now := n.known.Load()
	same := *m
	if m.Kind != wire.ControlHistory {
		same.Generation = now.generation // generations differ during a recovery
	}
	if why := n.refuseMember(now, peer, &same); why != "" {
		return refusal(why)
	}
	switch m.Kind {
	case wire.ControlSnapshot:
		return n.answerSnapshot(m)
	case wire.ControlAdopt:
		return n.answerAdopt(m)
	}
	var b []byte
	if n.cfg.History != nil {
		b = n.cfg.History(m.Body)
	}
	if len(b) == 0 || len(b) > wire.MaxHistory {
		return refusal(fmt.Sprintf("its history has %d bytes, must be 1 to %d", len(b), wire.MaxHistory))
	}
	return &wire.Control{Kind: wire.ControlAnswer, Body: b}
}

// askHeadStart is how long History waits for one member before it also asks the next. A stopped process neither answers
// nor breaks its stream.
const askHeadStart = 500 * time.Millisecond

// historyReply is one member's answer to a History request.
type historyReply struct {
	body []byte
	err  error
}

// History asks the other members, leader first, what happened before this member joined. The query is passed to their
// Config.History callback.
func (n *Node) History(ctx context.Context, ask []byte) ([]byte, error) {
	if !n.begin() {
		return nil, ErrClosed
	}
	defer n.tasks.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.ctx, func() { cancel(ErrClosed) })()
	left := n.others()
	answers := make(chan historyReply, len(left)) // buffered, so that late answers don't block
	err := errors.New("swarm: there is nobody else to ask")
	head := time.NewTicker(askHeadStart)
	defer head.Stop()
	for asked := 0; ; {
		if len(left) > 0 {
			m := left[0]
			left = left[1:]
			asked++
			n.tasks.Go(func() { answers <- n.askHistory(ctx, m, ask) })
		}
		if asked == 0 {
			return nil, err
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.body, nil
			}
			asked--
			err = a.err
		case <-head.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (n *Node) askHistory(ctx context.Context, m Member, ask []byte) historyReply {
	q := n.toMember(wire.ControlHistory, m.ID)
	q.Body = ask
	answer, err := n.askMember(ctx, m, q)
	switch {
	case err != nil:
		return historyReply{nil, err}
	case answer.Kind != wire.ControlAnswer:
		return historyReply{nil, unexpected(answer)}
	}
	return historyReply{answer.Body, nil}
}

// others lists the other members, the leader first.
func (n *Node) others() (list []Member) {
	now := n.known.Load()
	for id, m := range now.members {
		if id != n.id {
			list = append(list, m)
		}
	}
	leaderFirst(list, now.leader.ID)
	return list
}

// leaderFirst sorts members by id, with the leader first.
func leaderFirst(list []Member, lead uint64) {
	slices.SortFunc(list, func(a, b Member) int {
		switch {
		case a.ID == b.ID:
			return 0
		case a.ID == lead:
			return -1
		case b.ID == lead:
			return 1
		}
		return cmp.Compare(a.ID, b.ID)
	})
}
