package peer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	// probeProtocol asks a relay whether it reaches a peer, and how much room it has.
	probeProtocol = "/shoal/probe/1"
	probesAtOnce  = 4                       // relays asked together; more only if none of them has room
	probeTime     = 1200 * time.Millisecond // for a relay's answer
	probeSpread   = 50 * time.Millisecond   // minimum wait for better answers after the first good one
)

var errNoCarrier = errors.New("no third peer reaches it")

type probeRequest struct {
	Peer peer.ID `json:"peer"`
}

type probeAnswer struct {
	Reaches bool    `json:"reaches"` // the peer has a reservation, and has just answered
	Ended   bool    `json:"ended"`   // its machine refuses connections; see [Note: a refused redial]
	Carries bool    `json:"carries"` // the circuit would not be limited
	Full    bool    `json:"full"`    // see Relaying.Full
	Room    float64 `json:"room"`    // bytes per second that one more circuit would get
}

// offer is a relay's answer to a probe.
type offer struct {
	probeAnswer
	relay peer.ID
	draw  float64 // from 0 to 1, fixed for a relay and a pair of peers
}

// compare orders offers, best first. Among equals it uses weighted rendezvous hashing: pairs spread over the relays in
// proportion to their room, and both ends of a pair tend to choose the same one.
func (o offer) compare(other offer) int {
	score := func(o offer) float64 { return -o.Room / math.Log(o.draw) }
	return cmp.Or(cmp.Compare(o.class(), other.class()), cmp.Compare(score(other), score(o)))
}

// class is 0 for a relay with room. A full relay is slow, but still better than a limited one.
func (o offer) class() int {
	switch {
	case !o.Carries:
		return 2
	case o.Full:
		return 1
	}
	return 0
}

func draw(relay, a, b peer.ID) float64 {
	sum := sha256.Sum256([]byte(relay + min(a, b) + max(a, b)))
	return (float64(binary.BigEndian.Uint32(sum[:])) + 0.5) / (1 << 32)
}

// chooseCarrier returns the best relay for a circuit to a peer. The error wraps ErrRefused if a member has seen that
// the peer's process has ended.
func (h *Host) chooseCarrier(ctx context.Context, id peer.ID, relays []network.Conn) (offer, error) {
	self := h.host.ID()
	relays = slices.DeleteFunc(relays, func(c network.Conn) bool { return c.RemotePeer() == id })
	slices.SortFunc(relays, func(a, b network.Conn) int {
		return cmp.Compare(draw(b.RemotePeer(), self, id), draw(a.RemotePeer(), self, id))
	})
	var offers []offer
	for some := range slices.Chunk(relays, probesAtOnce) {
		got, err := h.probe(ctx, id, some)
		if err != nil {
			return offer{}, err
		}
		offers = append(offers, got...)
		if slices.ContainsFunc(got, func(o offer) bool { return o.class() == 0 }) {
			break
		}
	}
	if len(offers) == 0 {
		return offer{}, errNoCarrier
	}
	return slices.MinFunc(offers, offer.compare), nil
}

// probe asks relays about a peer, and returns the offers of those that reach it.
func (h *Host) probe(ctx context.Context, id peer.ID, relays []network.Conn) (offers []offer, ended error) {
	ctx, cancel := context.WithTimeout(ctx, 2*h.patience.Limit(probeTime/2))
	defer cancel()
	begin, answers := time.Now(), make(chan offer, len(relays))
	for _, c := range relays {
		ask := func() {
			o := offer{relay: c.RemotePeer(), draw: draw(c.RemotePeer(), h.host.ID(), id)}
			if h.request(ctx, c, probeProtocol, probeRequest{id}, &o.probeAnswer) != nil {
				o.probeAnswer = probeAnswer{}
			}
			answers <- o
		}
		if !h.background(ask) {
			return nil, ErrClosed
		}
	}
	for range relays {
		switch o := <-answers; {
		case o.Reaches:
			offers = append(offers, o)
			enough := time.AfterFunc(max(probeSpread, time.Since(begin)), cancel) // a frozen relay must not hold this up
			defer enough.Stop()
		case o.Ended && h.isMember(o.relay.String()):
			ended = fmt.Errorf("dial peer %s: %w: %w, says peer %s", short(id), ErrUnreachable, ErrRefused, short(o.relay))
		}
	}
	if len(offers) > 0 {
		return offers, nil
	}
	return nil, ended
}
