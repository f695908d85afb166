package peer

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// [Note: hole punching]
//
// A router lets a packet in only if the machine behind it has sent one to that address. So both ends of a circuit
// learn their outer UDP address from its relay (stun.go), exchange it along with their own addresses, and dial each
// other at the same moment. Each dial opens the way for the other. QUIC dials from its listening socket, so the outer
// address stays the same, unless the router picks a new port for each destination. Even then, that end can dial the
// other one. The same exchange makes a browser dial a daemon, and opens IPv6 firewalls.

const (
	punchProtocol = "/shoal/punch/1"
	punchTimeout  = 2500 * time.Millisecond // for one try; rankDials starts all dials within 2 s
	circuitGrace  = time.Second             // how long a replaced circuit stays open, so that short requests finish
)

// punchPauses are the pauses before each try. The last one repeats.
var punchPauses = []time.Duration{0, 0, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute,
	30 * time.Minute}

// punchMessage is both the request and the answer.
type punchMessage struct {
	Addrs     []string       `json:"addrs"`
	Outer     netip.AddrPort `json:"outer"`      // the sender's QUIC socket as the relay sees it; may be zero
	RoundTrip time.Duration  `json:"round_trip"` // of the circuit; only in the request
}

// tend looks after a circuit until it closes. It tries to replace the circuit with a direct connection, and closes it
// once there is a better one. The end that dialled the circuit tries on a schedule, and both try when their addresses
// change.
func (h *Host) tend(circuit network.Conn) {
	var due <-chan time.Time
	if dialled(circuit) {
		due = time.After(0)
	}
	moved := h.addrsChanged.next()
	for tries := 0; ; {
		changed := h.connsChanged.next()
		if circuit.IsClosed() || h.ctx.Err() != nil {
			return
		}
		if h.best(circuit.RemotePeer()) != circuit {
			if pause(h.ctx, circuitGrace); h.best(circuit.RemotePeer()) != circuit {
				circuit.Close()
			}
			continue
		}
		select {
		case <-h.ctx.Done():
		case <-changed:
		case <-moved:
			moved, due, tries = h.addrsChanged.next(), time.After(0), 0
		case <-due:
			if due = nil; h.punch(circuit) {
				tries = min(tries+1, len(punchPauses)-1)
				due = time.After(punchPauses[tries])
			}
		}
	}
}

// punch makes one try. It returns false if no try can succeed, because neither end can be dialled.
func (h *Host) punch(circuit network.Conn) bool {
	own := h.punchMessage(h.ctx, circuit)
	var other punchMessage
	var err error
	if own.RoundTrip, err = h.ping(h.ctx, circuit, requestTimeout); err == nil {
		err = h.request(h.ctx, circuit, punchProtocol, own, &other)
	}
	if err != nil {
		h.log.Debug("no answer through a circuit", "peer", short(circuit.RemotePeer()), "err", err)
		return true
	}
	h.dialBack(circuit.RemotePeer(), other)
	return len(own.Addrs)+len(other.Addrs) > 0
}

// answerPunch dials when its answer arrives at the other end, which then dials too. Some routers give up a port if a
// packet arrives for it before one has left.
func (h *Host) answerPunch(ctx context.Context, circuit network.Conn, other punchMessage) punchMessage {
	if !throughCircuit(circuit) {
		return punchMessage{}
	}
	own := h.punchMessage(ctx, circuit)
	h.background(func() {
		pause(h.ctx, min(other.RoundTrip/2, time.Second))
		h.dialBack(circuit.RemotePeer(), other)
	})
	return own
}

func (h *Host) punchMessage(ctx context.Context, circuit network.Conn) punchMessage {
	m := punchMessage{Addrs: texts(slices.DeleteFunc(h.addrs(), isCircuit))}
	relay, _ := relayOf(circuit.RemoteMultiaddr())
	if c := h.direct(relay); c != nil {
		m.Outer, _ = h.observe(ctx, c)
	}
	return m
}

// dialBack dials the other end of a circuit directly.
func (h *Host) dialBack(id peer.ID, other punchMessage) {
	var addrs []ma.Multiaddr
	for _, text := range other.Addrs[:min(len(other.Addrs), maxLinkAddrs)] {
		if a, err := parseAddr(text); err == nil && !isCircuit(a) {
			addrs = append(addrs, a)
		}
	}
	if other.Outer.IsValid() && other.Outer.Addr().Zone() == "" {
		outer := allTransports(ipPart(other.Outer.Addr()), int(other.Outer.Port()))[kindQUIC]
		if !ma.Contains(addrs, outer) { // if no router is in the way, TCP goes first as usual
			h.good.add(outer)
			addrs = append(addrs, outer)
		}
	}
	if len(addrs) == 0 {
		return
	}
	h.host.Peerstore().AddAddrs(id, addrs, ownTTL)
	ctx, cancel := context.WithTimeout(h.ctx, 2*h.patience.Limit(punchTimeout/2))
	defer cancel()
	conn, err := h.host.Network().DialPeer(network.WithForceDirectDial(ctx, "shoal"), id)
	if err != nil {
		h.log.Debug("no direct connection", "peer", short(id), "outer", other.Outer, "err", oneLine(err.Error()))
		return
	}
	h.log.Debug("direct connection", "peer", short(id), "addr", conn.RemoteMultiaddr())
	h.reserve(conn)
}
