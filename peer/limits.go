package peer

import (
	"github.com/libp2p/go-libp2p/core/protocol"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"
)

// Limits on the resources that other peers can use here. At a limit, new streams are refused and flow-control windows
// stop growing. The memory limits count buffer space that is reserved for streams but seldom used. The large windows of
// high-latency paths are counted as small ones; otherwise a member's ten streams would exceed the limit. See [Note:
// windows].
const (
	connsPerPeer   = 8         // both sides may dial at once, over several addresses, and only one is kept in use
	streamsPerPeer = 352       // per direction; a member needs ten, plus one per circuit (see circuitsPerPeer)
	memoryPerPeer  = 128 << 20 // bytes; growing windows take up to half, because yamux reserves at low priority
	memoryTotal    = 2 << 30   // bytes, all peers together
	spareConns     = 16        // for peers that are refused after the handshake

	dials = 512 // total dials in flight; a peer's addresses are dialled in parallel, and each one counts

	dhtStreamsPerPeer = 8 // per direction; a node normally needs only one
)

// resourceLimits returns libp2p's limits for a host with up to maxPeers peers.
func resourceLimits(maxPeers int) rcmgr.ConcreteLimitConfig {
	conns, both := rcmgr.LimitVal(connLimit(maxPeers)), rcmgr.LimitVal(allConns(maxPeers))
	streams := rcmgr.LimitVal(maxPeers * streamsPerPeer)
	all := rcmgr.ResourceLimits{
		Streams: 2 * streams, StreamsInbound: streams, StreamsOutbound: streams,
		Conns: both, ConnsInbound: conns, ConnsOutbound: conns + dials,
		FD:     both,
		Memory: memoryTotal,
	}
	onePeer := rcmgr.ResourceLimits{
		Streams: 2 * streamsPerPeer, StreamsInbound: streamsPerPeer, StreamsOutbound: streamsPerPeer,
		Conns: 2*connsPerPeer + maxDialAddrs, ConnsInbound: connsPerPeer, ConnsOutbound: connsPerPeer + maxDialAddrs,
		FD:     2*connsPerPeer + maxDialAddrs,
		Memory: memoryPerPeer,
	}
	dht := onePeer
	dht.Streams, dht.StreamsInbound, dht.StreamsOutbound = 2*dhtStreamsPerPeer, dhtStreamsPerPeer, dhtStreamsPerPeer
	return rcmgr.PartialLimitConfig{
		System:              all,
		Transient:           all, // connections still in their handshake; they all arrive at once when a run starts
		ProtocolDefault:     all,
		ProtocolPeerDefault: onePeer,
		ProtocolPeer:        map[protocol.ID]rcmgr.ResourceLimits{dhtProtocol: dht},
		ServiceDefault:      all,
		ServicePeerDefault:  onePeer,
		PeerDefault:         onePeer,
	}.Build(rcmgr.DefaultLimits.AutoScale())
}

// connLimit returns the cap on connections in one direction.
func connLimit(maxPeers int) int { return 2*maxPeers + spareConns }

// allConns returns the cap on all connections, including dials in progress.
func allConns(maxPeers int) int { return 2*connLimit(maxPeers) + dials }

// addressLimits allows all peers to share one IP address, as they do on one machine or behind one router. The limit per
// address equals the total limit, and there is no limit on connections per second.
// docs/internals/decisions/joining-and-discovery.md explains why.
func addressLimits(maxPeers int) []rcmgr.Option {
	n := allConns(maxPeers)
	return []rcmgr.Option{
		rcmgr.WithLimitPerSubnet([]rcmgr.ConnLimitPerSubnet{{PrefixLength: 32, ConnCount: n}},
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 56, ConnCount: n}}),
		rcmgr.WithConnRateLimiters(&rate.Limiter{}),
	}
}
