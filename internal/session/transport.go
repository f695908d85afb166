package session

import (
	"context"
	"errors"
	"fmt"
	"net"

	"shoal/peer"
	"shoal/swarm"
)

// transport adapts a peer.Host to swarm.Transport. It translates two errors: the connection was refused, or the peer is
// listening but is in no run.
type transport struct{ *peer.Host }

func (s *session) transport() swarm.Transport {
	if s.cfg.Hooks.WrapTransport != nil {
		return s.cfg.Hooks.WrapTransport(transport{s.host})
	}
	return transport{s.host}
}

func (t transport) Open(ctx context.Context, id string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := t.Host.Open(ctx, id, addrs, protocol)
	switch {
	case errors.Is(err, peer.ErrRefused):
		err = fmt.Errorf("%w: %w", swarm.ErrRefused, err)
	case errors.Is(err, peer.ErrProtocol):
		err = noRun{err}
	}
	return conn, err
}

// noRun matches swarm.ErrNoRun, but keeps the message of the error that it wraps.
type noRun struct{ error }

func (e noRun) Unwrap() error        { return e.error }
func (e noRun) Is(target error) bool { return target == swarm.ErrNoRun }
