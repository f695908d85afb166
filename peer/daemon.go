//go:build !js

package peer

import (
	"sync"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	ma "github.com/multiformats/go-multiaddr"
)

// daemon is the part of a Host that needs sockets.
type daemon struct {
	quic   *quicreuse.ConnManager // set by newLibp2p
	stun   stunService
	relay  relayService
	router atomic.Pointer[router] // nil unless the router grants port mappings
	mapped chan struct{}          // closed when the router has answered, or won't be asked
	named  sync.Map               // the ids of the peers that the user or a link named as meeting points

	mu     sync.Mutex
	points map[peer.ID][]ma.Multiaddr // the meeting points that the user or a link named
	wanted map[string]bool            // the targets that keepMeeting runs for
}

func newDaemon() *daemon {
	return &daemon{mapped: make(chan struct{}), points: map[peer.ID][]ma.Multiaddr{}, wanted: map[string]bool{}}
}

// startDaemon starts the services of a host that is listening.
func (h *Host) startDaemon(s settings) error {
	h.startSTUN()
	if s.MapPorts {
		h.background(h.mapPorts)
	} else {
		close(h.daemon.mapped)
	}
	h.background(h.watchAddrs)
	if s.Public {
		if _, err := h.dhtNode(); err != nil {
			return err
		}
	}
	return h.startRelay(s)
}
