//go:build !js

package peer

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/pion/stun/v3"
)

const (
	stunTries = 3
	stunPause = 200 * time.Millisecond // between tries
)

// stunService asks and answers STUN binding requests (RFC 8489) on the sockets that QUIC listens on. The answer says
// which outer address a router has given to the asker's socket.
type stunService struct {
	sockets []net.PacketConn // not changed after startSTUN
	pending sync.Map         // chan netip.AddrPort, by transaction id
}

func (h *Host) startSTUN() {
	s := &h.daemon.stun
	for _, a := range h.host.Network().ListenAddresses() {
		if kindOf(a) != kindQUIC {
			continue
		}
		at, _, err := quicreuse.FromQuicMultiaddr(a)
		var socket net.PacketConn
		if err == nil {
			socket, err = h.daemon.quic.SharedNonQUICPacketConn("udp", at)
		}
		if err != nil {
			h.log.Debug("no STUN", "addr", a, "err", err)
			continue
		}
		s.sockets = append(s.sockets, socket)
		h.beforeClose(func() { socket.Close() })
		h.background(func() { s.serve(socket) })
	}
}

func (s *stunService) serve(socket net.PacketConn) {
	buf := make([]byte, 1500)
	for {
		n, sender, err := socket.ReadFrom(buf)
		if err != nil {
			return
		}
		var m stun.Message
		from, ok := sender.(*net.UDPAddr)
		if !ok || stun.Decode(buf[:n], &m) != nil {
			continue
		}
		var outer stun.XORMappedAddress
		if m.Type == stun.BindingRequest {
			outer.IP, outer.Port = from.IP, from.Port
			if answer, err := stun.Build(stun.NewTransactionIDSetter(m.TransactionID), stun.BindingSuccess, outer); err == nil {
				socket.WriteTo(answer.Raw, from) // the asker tries again if it is lost
			}
		} else if m.Type == stun.BindingSuccess && outer.GetFrom(&m) == nil {
			if asker, ok := s.pending.LoadAndDelete(m.TransactionID); ok {
				ip, _ := netip.AddrFromSlice(outer.IP)
				asker.(chan netip.AddrPort) <- netip.AddrPortFrom(ip.Unmap(), uint16(outer.Port))
			}
		}
	}
}

// socketFor returns the socket from which QUIC reaches an IP address, or nil.
func (s *stunService) socketFor(ip netip.Addr) net.PacketConn {
	for _, socket := range s.sockets {
		own := socket.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		if own.Is4() == ip.Is4() && (own.IsUnspecified() || own.IsLoopback() == ip.IsLoopback()) {
			return socket
		}
	}
	return nil
}

// observe asks the daemon at the other end of a direct connection for the outer address of this host's QUIC socket.
func (h *Host) observe(ctx context.Context, c network.Conn) (outer netip.AddrPort, ok bool) {
	s, ip := &h.daemon.stun, remoteIP(c)
	socket := s.socketFor(ip)
	question, err := stun.Build(stun.TransactionID, stun.BindingRequest)
	if socket == nil || err != nil {
		return outer, false
	}
	answer := make(chan netip.AddrPort, 1)
	s.pending.Store(question.TransactionID, answer)
	defer s.pending.Delete(question.TransactionID)
	for range stunTries {
		// The daemon may not know the IP address under which it was reached, so only its ports are of use.
		ports := map[int]bool{}
		for _, a := range append(h.host.Peerstore().Addrs(c.RemotePeer()), c.RemoteMultiaddr()) {
			if kindOf(a) != kindQUIC {
				continue
			}
			if _, port := portOf(a); !ports[port] {
				ports[port] = true
				socket.WriteTo(question.Raw, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, uint16(port))))
			}
		}
		select {
		case outer = <-answer:
			return outer, true
		case <-time.After(h.patience.Limit(stunPause)):
		case <-ctx.Done():
			return outer, false
		}
	}
	return outer, false
}

// remoteIP returns the IP address at the other end of a direct connection.
func remoteIP(c network.Conn) netip.Addr {
	ip, _ := manet.ToIP(c.RemoteMultiaddr()) // nil for a host name
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}
