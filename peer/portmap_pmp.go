//go:build !js

package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	natpmp "github.com/jackpal/go-nat-pmp"
	"github.com/libp2p/go-libp2p/p2p/net/nat"
	"github.com/libp2p/go-netroute"
)

const pmpTimeout = 750 * time.Millisecond // two tries

// pmpRouter is a router that speaks NAT-PMP (RFC 6886). libp2p v0.54 has its own, but never finds the router, because
// it asks for the route to 0.0.0.0. It also ignores which port was granted.
type pmpRouter struct {
	host     *Host
	client   *natpmp.Client
	mappings sync.Map // lease by mappedPort
}

// lease is the outer address that the router has granted last. It outlives a renewal that fails.
type lease struct {
	outer netip.AddrPort
	until time.Time
}

type mappedPort struct {
	protocol string
	port     int
}

func findPMP(h *Host) (*pmpRouter, error) {
	routes, err := netroute.New()
	if err != nil {
		return nil, err
	}
	_, gateway, _, err := routes.Route(net.IPv4(198, 51, 100, 1)) // stands for the internet; nothing is sent there
	if err != nil || gateway == nil {
		return nil, errors.Join(errors.New("there is no default route"), err)
	}
	r := &pmpRouter{host: h, client: natpmp.NewClientWithTimeout(gateway, pmpTimeout)}
	_, err = r.client.GetExternalAddress()
	return r, err
}

func (r *pmpRouter) AddMapping(ctx context.Context, protocol string, port int) error {
	key := mappedPort{protocol, port}
	if _, had := r.mappings.LoadOrStore(key, lease{}); had {
		return nil
	}
	err := r.renew(key)
	r.host.background(func() {
		for pause(ctx, nat.MappingDuration/3); ctx.Err() == nil; pause(ctx, nat.MappingDuration/3) {
			_ = r.renew(key) // GetMapping tells
		}
	})
	return err
}

func (r *pmpRouter) renew(key mappedPort) error {
	wanted, asked := key.port, time.Now()
	if before, ok := r.GetMapping(key.protocol, key.port); ok {
		wanted = int(before.Port())
	}
	granted, err := r.client.AddPortMapping(key.protocol, key.port, wanted, int(nat.MappingDuration.Seconds()))
	if err != nil {
		return err
	}
	ip, err := r.client.GetExternalAddress()
	if err == nil {
		r.mappings.Store(key, lease{netip.AddrPortFrom(netip.AddrFrom4(ip.ExternalIPAddress), granted.MappedExternalPort),
			asked.Add(time.Duration(granted.PortMappingLifetimeInSeconds) * time.Second)})
	}
	return err
}

func (r *pmpRouter) GetMapping(protocol string, port int) (netip.AddrPort, bool) {
	value, _ := r.mappings.Load(mappedPort{protocol, port})
	l, _ := value.(lease)
	return l.outer, l.outer.Port() != 0 && time.Now().Before(l.until)
}
