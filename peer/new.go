package peer

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peerstore"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	p2pconnmgr "github.com/libp2p/go-libp2p/p2p/net/connmgr"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
)

// New creates a Host and starts listening. A browser cannot listen, so it ignores Config.Listen, and others reach it
// through the daemons that it is connected to. ctx only applies to this call; use Close to stop the Host.
func New(ctx context.Context, c Config) (*Host, error) {
	s, err := c.validate()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	id, err := openIdentity(s.Identity)
	if err != nil {
		return nil, err
	}
	h, err := newLibp2p(id, s)
	if err != nil {
		id.release()
		return nil, err
	}
	if err := listen(h, s); err != nil {
		h.Close()
		id.release()
		return nil, err
	}
	out := newHost(h, id, s)
	out.received, _ = ctx.Value(countKey{}).(func(int))
	if err := out.startDaemon(s); err != nil {
		out.Close()
		return nil, err
	}
	s.Log.Debug("peer is listening", "peer", out.Self(), "addrs", out.Addrs())
	return out, nil
}

// tuneLibp2p changes two settings that libp2p only offers as global variables. It runs before the first host is
// created.
//
// First, all of a peer's addresses are dialled at once. With the default of 8, silent addresses could block the rest
// until they time out.
//
// Second, a disconnected peer's addresses are kept for three minutes instead of fifteen. They pile up when many peers
// come and go, and callers of Open pass them again anyway. The value must differ from TempAddrTTL (two minutes), or
// they would be dropped with the last connection.
var tuneLibp2p = sync.OnceFunc(func() {
	swarm.DefaultPerPeerRateLimit = maxDialAddrs
	peerstore.RecentlyConnectedAddrTTL = peerstore.TempAddrTTL + time.Minute
})

// managers creates the managers that enforce the limits in limits.go. The libp2p host closes them.
func managers(s settings) (network.ResourceManager, connmgr.ConnManager, error) {
	limiter := rcmgr.NewFixedLimiter(resourceLimits(s.MaxPeers))
	resources, err := rcmgr.NewResourceManager(limiter, addressLimits(s.MaxPeers)...)
	if err != nil {
		return nil, nil, fmt.Errorf("peer: resource manager: %w", err)
	}
	conns, err := p2pconnmgr.NewConnManager(s.MaxPeers, s.MaxPeers+spareConns, p2pconnmgr.WithGracePeriod(30*time.Second))
	if err != nil {
		resources.Close()
		return nil, nil, fmt.Errorf("peer: connection manager: %w", err)
	}
	return resources, conns, nil
}
