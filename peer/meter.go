//go:build !js

package peer

import (
	"context"
	"errors"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	"golang.org/x/time/rate"
)

var errStranger = errors.New("a stranger's circuit has reached its limit")

// meteredHost is the host that libp2p's relay sees. That relay has one limit for all circuits, and no limit on speed.
// So it runs without limits, and its streams are metered here.
type meteredHost struct {
	host.Host
	relay *relayService
}

func (h meteredHost) SetStreamHandler(proto protocol.ID, handle network.StreamHandler) {
	h.Host.SetStreamHandler(proto, func(s network.Stream) { handle(h.relay.meter(s)) })
}

func (h meteredHost) NewStream(ctx context.Context, id peer.ID, protos ...protocol.ID) (network.Stream, error) {
	s, err := h.Host.NewStream(ctx, id, protos...)
	if err != nil {
		return nil, err
	}
	return h.relay.meter(s), nil
}

// metered is one half of a circuit: the stream between the relay and one end.
type metered struct {
	network.Stream
	relay         *relayService
	opened        time.Time
	read, written allowance
}

// allowance counts the bytes in one direction until the peer is no longer a stranger.
type allowance struct {
	bytes int64
	free  bool
}

func (r *relayService) meter(s network.Stream) *metered {
	return &metered{Stream: s, relay: r, opened: time.Now()}
}

// spend applies libp2p's default limits to a stranger.
func (m *metered) spend(a *allowance, n int) error {
	if a.free = a.free || m.relay.carries(m.Conn().RemotePeer()); a.free {
		return nil
	}
	a.bytes += int64(n)
	if limit := relay.DefaultLimit(); a.bytes > limit.Data || time.Since(m.opened) > limit.Duration {
		return errStranger
	}
	return nil
}

func (m *metered) Read(p []byte) (int, error) {
	limit := m.relay.limit
	if limit != nil {
		p = p[:min(len(p), limit.Burst())]
	}
	n, err := m.Stream.Read(p)
	if err := m.spend(&m.read, n); err != nil {
		return 0, err
	}
	if limit != nil {
		if err := limit.WaitN(m.relay.host.ctx, n); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (m *metered) Write(p []byte) (int, error) {
	if err := m.spend(&m.written, len(p)); err != nil {
		return 0, err
	}
	return m.Stream.Write(p)
}

// Carry counts n bytes that this host passes on outside its circuits, and waits until Config.Carry allows them.
func (h *Host) Carry(ctx context.Context, n int) error {
	r := &h.daemon.relay
	r.bytes.Add(int64(n))
	for ; r.limit != nil && n > 0; n -= r.limit.Burst() {
		if err := r.limit.WaitN(ctx, min(n, r.limit.Burst())); err != nil {
			return err
		}
	}
	return nil
}

// newLimiter returns the limiter that all circuits share. Each takes its turn for a hundredth of a second's bytes, so
// that none goes silent for long.
func newLimiter(bytesPerSecond float64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(bytesPerSecond), int(max(1<<10, min(bytesPerSecond/100, 1<<30))))
}
