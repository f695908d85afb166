package peer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
)

// Hosts arrange paths with small requests. Each has a stream of its own, with one JSON object in each direction.
const (
	maxRequest     = 64 << 10 // bytes of a request or an answer
	requestTimeout = 5 * time.Second

	pingProtocol = "/shoal/ping/1" // nothing is sent: agreeing on the protocol takes one round trip
)

// newStream opens a stream on a given connection, and waits until the other end accepts the protocol.
func (h *Host) newStream(ctx context.Context, conn network.Conn, proto protocol.ID) (network.Stream, error) {
	if ctx.Err() != nil { // yamux leaks a stream that is opened with a cancelled context
		return nil, context.Cause(ctx)
	}
	begin := time.Now()
	s, err := conn.NewStream(ctx)
	if err != nil {
		return nil, singleLine{err}
	}
	if err := negotiate(ctx, s, proto); err != nil {
		s.Reset()
		return nil, err
	}
	h.patience.Answered(time.Since(begin))
	return s, nil
}

// ping returns the round-trip time of a connection, or an error if there is no answer within limit.
func (h *Host) ping(ctx context.Context, conn network.Conn, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	begin := time.Now()
	s, err := h.newStream(ctx, conn, pingProtocol)
	if err == nil {
		s.Reset()
	} else if !errors.Is(err, ErrProtocol) { // an older peer's refusal is an answer too
		return 0, err
	}
	return time.Since(begin), nil
}

// request sends q and decodes the answer into a.
func (h *Host) request(ctx context.Context, conn network.Conn, proto protocol.ID, q, a any) error {
	ctx, cancel := context.WithTimeout(ctx, h.patience.Limit(requestTimeout))
	defer cancel()
	s, err := h.newStream(ctx, conn, proto)
	if err != nil {
		return err
	}
	defer s.Reset()
	defer context.AfterFunc(ctx, func() { s.Reset() })()
	if err := json.NewEncoder(s).Encode(q); err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(s, maxRequest)).Decode(a)
}

// handleRequests answers the requests of a protocol.
func handleRequests[Q, A any](h *Host, proto protocol.ID, answer func(context.Context, network.Conn, Q) A) {
	h.host.SetStreamHandler(proto, func(s network.Stream) {
		defer s.Reset()
		if !h.begin(&h.handlers) {
			return
		}
		defer h.handlers.Done()
		ctx, cancel := context.WithTimeout(h.ctx, h.patience.Limit(requestTimeout))
		defer cancel()
		defer context.AfterFunc(ctx, func() { s.Reset() })()
		var q Q
		if json.NewDecoder(io.LimitReader(s, maxRequest)).Decode(&q) != nil {
			return
		}
		if json.NewEncoder(s).Encode(answer(ctx, s.Conn(), q)) == nil {
			io.CopyN(io.Discard, s, maxRequest) // a reset would discard the answer, so leave that to the asker
		}
	})
}
