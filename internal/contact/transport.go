package contact

import (
	"context"
	"errors"
	"fmt"
	"net"

	"shoal/peer"
	"shoal/swarm"
)

// Transport adapts a peer.Host to swarm.Router. It translates two errors: the connection was refused, or the peer is
// listening but is in no run.
type Transport struct{ *peer.Host }

var _ swarm.Router = Transport{}

// Open implements swarm.Transport.
func (t Transport) Open(ctx context.Context, id string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := t.Host.Open(ctx, id, addrs, protocol)
	switch {
	case errors.Is(err, peer.ErrRefused):
		err = fmt.Errorf("%w: %w", swarm.ErrRefused, err)
	case errors.Is(err, peer.ErrProtocol):
		err = noRun{err}
	}
	return conn, err
}

// Carrier implements swarm.Router.
func (t Transport) Carrier(id string) string { return t.Path(id).Carrier }

// noRun matches swarm.ErrNoRun, but keeps the message of the error that it wraps.
type noRun struct{ error }

func (e noRun) Unwrap() error        { return e.error }
func (e noRun) Is(target error) bool { return target == swarm.ErrNoRun }
