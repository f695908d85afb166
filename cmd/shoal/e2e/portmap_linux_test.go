package e2e

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/xml"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
)

// gateway is a router that forwards ports on request, by NAT-PMP (RFC 6886) or UPnP.
type gateway struct {
	n    *internet
	site int

	mu        sync.Mutex
	forwarded map[string]bool // "tcp 192.168.1.10:4001"
}

func (g *gateway) forward(protocol string, outer int, inner string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forwarded[protocol+" "+inner] = true
	rule := fmt.Sprintf(`add rule inet home inbound iifname "shoal0" %s dport %d dnat ip to %s`, protocol, outer, inner)
	if out, err := g.n.tryNFT(g.site, rule); err != nil {
		g.n.t.Errorf("%s: %v: %s", rule, err, out)
	}
}

// serveUDP answers the datagrams that arrive on a socket in the router, until the test ends.
func (g *gateway) serveUDP(listen func() (*net.UDPConn, error), answer func(q []byte, from netip.Addr) []byte) {
	var socket *net.UDPConn
	if err := inNamespace(g.n.routers[g.site], func() (err error) { socket, err = listen(); return err }); err != nil {
		g.n.t.Fatal(err)
	}
	var serving sync.WaitGroup
	g.n.t.Cleanup(func() { socket.Close(); serving.Wait() })
	serving.Go(func() {
		for buf := make([]byte, 2048); ; {
			n, from, err := socket.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			if a := answer(buf[:n], from.Addr().Unmap()); a != nil {
				socket.WriteToUDPAddrPort(a, from)
			}
		}
	})
}

func (g *gateway) speakPMP() {
	listen := func() (*net.UDPConn, error) { return net.ListenUDP("udp4", &net.UDPAddr{Port: 5351}) }
	g.serveUDP(listen, func(q []byte, from netip.Addr) []byte {
		head := []byte{0, 128 + q[1], 0, 0, 0, 0, 0, 1} // version, operation, result, seconds since start
		if q[1] == 0 {
			return append(head, netip.MustParseAddr(outerIP(g.site)).AsSlice()...)
		}
		inner := binary.BigEndian.Uint16(q[4:])
		outer := inner + 1000 // a router may grant another port than the one requested
		binary.BigEndian.PutUint16(q[6:], outer)
		g.forward([]string{1: "udp", 2: "tcp"}[q[1]], int(outer), netip.AddrPortFrom(from, inner).String())
		return append(head, q[4:12]...) // both ports and the lifetime
	})
}

const (
	upnpService = "urn:schemas-upnp-org:service:WANIPConnection:1"
	upnpDevice  = `<root xmlns="urn:schemas-upnp-org:device-1-0"><device>
<deviceType>urn:schemas-upnp-org:device:WANConnectionDevice:1</deviceType><serviceList><service>
<serviceType>` + upnpService + `</serviceType><controlURL>/control</controlURL>
</service></serviceList></device></root>`
	upnpAnswer = `<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body><Response>
<NewRSIPAvailable>0</NewRSIPAvailable><NewNATEnabled>1</NewNATEnabled><NewExternalIPAddress>%s</NewExternalIPAddress>
</Response></s:Body></s:Envelope>`
)

func (g *gateway) speakUPnP() {
	var web net.Listener
	listen := func() (*net.UDPConn, error) {
		inside, err := net.InterfaceByName("lan")
		if err != nil {
			return nil, err
		}
		if web, err = net.Listen("tcp4", "192.168.1.1:5000"); err != nil {
			return nil, err
		}
		return net.ListenMulticastUDP("udp4", inside, &net.UDPAddr{IP: net.IPv4(239, 255, 255, 250), Port: 1900})
	}
	g.serveUDP(listen, func(q []byte, _ netip.Addr) []byte {
		search, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(q)))
		if err != nil || !strings.HasSuffix(search.Header.Get("ST"), "WANConnectionDevice:1") {
			return nil
		}
		return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nST: %s\r\nUSN: uuid:router\r\nLOCATION: http://%s/\r\n\r\n",
			search.Header.Get("ST"), web.Addr())
	})
	server := &http.Server{Handler: http.HandlerFunc(g.answerUPnP)}
	g.n.t.Cleanup(func() { server.Close() })
	go server.Serve(web) // ends with Close
}

// answerUPnP gives every action the same answer, which has all the fields that any of them needs.
func (g *gateway) answerUPnP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		fmt.Fprint(w, upnpDevice)
		return
	}
	var call struct {
		Add *struct {
			NewProtocol, NewInternalClient, NewInternalPort string
			NewExternalPort                                 int
		} `xml:"Body>AddPortMapping"`
	}
	if xml.NewDecoder(r.Body).Decode(&call) == nil && call.Add != nil {
		a := call.Add
		g.forward(strings.ToLower(a.NewProtocol), a.NewExternalPort, a.NewInternalClient+":"+a.NewInternalPort)
	}
	fmt.Fprintf(w, upnpAnswer, outerIP(g.site))
}

// If the router forwards a port, a run at home needs no relay. Only the peer's own port is forwarded.
func TestPortMapping(t *testing.T) {
	parallel(t)
	for name, speak := range map[string]func(*gateway){"NAT-PMP": (*gateway).speakPMP, "UPnP": (*gateway).speakUPnP} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const steps = 6
			n := newInternet(t, symmetric, symmetric)
			g := &gateway{n: n, forwarded: map[string]bool{}}
			speak(g)
			file := writeRun(t, smallRun(steps))
			n.start(0, "up", file, "--peers", "2", "--listen", ":4002", "--no-port-mapping").line(t, "shoal:")
			up := n.start(0, "up", file, "--peers", "2", "--listen", ":4001", "--no-port-mapping=false")
			_, short, _ := strings.Cut(up.says(t, "the router now forwards"), "shoal join ")
			ends(t, undisturbed(t, steps), n.start(1, "join", short), up)
			g.mu.Lock()
			defer g.mu.Unlock()
			if len(g.forwarded) != 2 || !g.forwarded["tcp "+homeIP+":4001"] || !g.forwarded["udp "+homeIP+":4001"] {
				t.Errorf("the router forwards %v", g.forwarded)
			}
		})
	}
}
