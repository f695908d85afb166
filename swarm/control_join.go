package swarm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"shoal/swarm/member"
	"shoal/swarm/wire"
)

const (
	joinPause = 500 * time.Millisecond // before asking again
	joinTries = 60
	lostTries = 3 // unanswered requests before giving up

	// betweenRuns is how long to wait for a contact that is in no run. It may be rejoining after a mistaken removal.
	betweenRuns = 5 * time.Second
)

// Describe asks a member for the run's description, which a joiner needs to build its model. A refusal is returned as a
// *RefusedError.
func Describe(ctx context.Context, t Transport, c Contact, runID, secret string) (run []byte, err error) {
	return askInvited(ctx, t, c, wire.Control{Kind: wire.ControlDescribe, Run: runID, Secret: secret}, wire.ControlRun)
}

// Daemons asks a member for the run's daemons, so that a peer can fetch files from all of them before it joins.
func Daemons(ctx context.Context, t Transport, c Contact, runID, secret string) (list []Contact, err error) {
	m := wire.Control{Kind: wire.ControlDaemons, Run: runID, Secret: secret}
	body, err := askInvited(ctx, t, c, m, wire.ControlAnswer)
	if err == nil {
		err = wire.Unmarshal(body, &list)
	}
	return list[:min(len(list), member.MaxMembers)], err
}

// askInvited sends a request that needs only the run's secret, and returns the body of the answer.
func askInvited(ctx context.Context, t Transport, c Contact, m wire.Control, want wire.ControlKind) ([]byte, error) {
	m.Version = wire.ControlVersion
	answer, err := retryUnanswered(ctx, func() (*wire.Control, error) { return request(ctx, t, c, &m) })
	if err != nil {
		return nil, err
	}
	if answer.Kind != want {
		return nil, unexpected(answer)
	}
	return answer.Body, nil
}

// join asks the contact for admission and follows its redirects. It returns the member id and a snapshot of the log.
// Retries use the same id, so that the leader can tell them from a second process with the same peer id.
func join(ctx context.Context, cfg *Config) (id uint64, snapshot []byte, err error) {
	m := &wire.Control{Kind: wire.ControlJoin, Version: wire.ControlVersion, Run: cfg.RunID, Secret: cfg.Secret,
		From: newMemberID(), Addrs: addrsOf(cfg.Transport), Offer: &cfg.Offer}
	to, lost := *cfg.Contact, 0
	for range joinTries {
		answer, err := request(ctx, cfg.Transport, to, m)
		again := to.Peer != cfg.Contact.Peer
		if !again && unanswered(err) {
			lost++
			again = lost < lostTries
		}
		switch {
		case err != nil && again && ctx.Err() == nil && !refused(err):
			to = *cfg.Contact // the leader is unreachable: ask the contact who leads now
		case err != nil:
			return 0, nil, err
		case answer.Kind == wire.ControlWelcome:
			return answer.To, answer.Body, nil
		case answer.Kind == wire.ControlGone: // admitted earlier, but the answer was lost and the id has expired
			m.From = newMemberID()
			continue
		case answer.Kind != wire.ControlRedirect:
			return 0, nil, unexpected(answer)
		case answer.Peer != "" && answer.Peer != to.Peer:
			to = Contact{Peer: answer.Peer, Addrs: answer.Addrs}
			continue
		}
		timer := time.NewTimer(joinPause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return 0, nil, context.Cause(ctx)
		}
	}
	return 0, nil, errors.New("no member of the run could admit this peer: is the run stuck? try again")
}

func refused(err error) bool {
	var r *RefusedError
	return errors.As(err, &r) || errors.Is(err, ErrDone)
}

func unexpected(m *wire.Control) error {
	return fmt.Errorf("swarm: the run answered with a message of kind %d: use the same release on all peers", m.Kind)
}

// openControl opens a control stream to a peer that is in a run, or will be in a moment.
func openControl(ctx context.Context, t Transport, to Contact) (net.Conn, error) {
	again := time.NewTicker(joinPause)
	defer again.Stop()
	for tries := betweenRuns / joinPause; ; tries-- {
		conn, err := t.Open(ctx, to.Peer, to.Addrs, wire.ControlProtocol)
		if tries == 0 || !errors.Is(err, ErrNoRun) {
			return conn, err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// unansweredError marks a request that got no answer. The other side may still have received it.
type unansweredError struct{ error }

func (e unansweredError) Unwrap() error { return e.error }

func unanswered(err error) bool {
	var u unansweredError
	return errors.As(err, &u)
}

// retryUnanswered repeats a request until it gets an answer, at most lostTries times. The other side may be overloaded,
// or the stream may have broken. All requests are safe to repeat.
func retryUnanswered(ctx context.Context, put func() (*wire.Control, error)) (answer *wire.Control, err error) {
	again := time.NewTicker(joinPause)
	defer again.Stop()
	for tries := lostTries; ; tries-- {
		if answer, err = put(); tries == 1 || !unanswered(err) {
			return answer, err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// request opens a stream for one request and its answer. A refusal is returned as a *RefusedError or ErrDone.
func request(ctx context.Context, t Transport, to Contact, m *wire.Control) (*wire.Control, error) {
	conn, err := openControl(ctx, t, to)
	if err != nil {
		return nil, fmt.Errorf("ask about the run: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	answer, err := ask(conn, m)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, unansweredError{fmt.Errorf("ask peer %s about the run: %w", Short(to.Peer), err)}
	case answer.Kind == wire.ControlRefused && answer.Reason == member.Over:
		return nil, ErrDone
	case answer.Kind == wire.ControlRefused:
		return nil, &RefusedError{Reason: answer.Reason}
	}
	return answer, nil
}

// ask sends a handshake and reads its answer, which may be long. The stream has no deadline afterwards.
func ask(conn net.Conn, m *wire.Control) (*wire.Control, error) {
	b, err := wire.AppendControl(nil, m)
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(b); err != nil {
		return nil, err
	}
	answer, err := wire.ReadControl(conn, wire.MaxControl)
	if err != nil {
		return nil, err
	}
	return answer, conn.SetDeadline(time.Time{})
}
