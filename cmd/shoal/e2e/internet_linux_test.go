package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"shoal/internal/testing/need"
)

// site is the kind of a place on the test internet: a public host, or a home with one machine behind a router. The
// routers' names are those of RFC 3489.
type site string

const (
	public    site = "public"
	cone      site = "cone"      // anybody may answer on a port that the machine has used
	portwise  site = "port"      // only the address and port that the machine wrote to may answer
	symmetric site = "symmetric" // the same, with a new outer port for each destination
	noUDP     site = "no UDP"
)

// internet is a lan whose machines are public hosts and home routers. It has no way out. Its addresses are reserved
// (RFC 6890), but libp2p takes them for public. All homes use the same private address.
type internet struct {
	*lan
	routers []string // the namespace that is on the lan, for each site
}

const homeIP = "192.168.1.10"

func outerIP(i int) string { return fmt.Sprint("192.0.0.", 130+i) }

func newInternet(t *testing.T, sites ...site) *internet {
	t.Helper()
	return build(newLAN(t, len(sites)), sites)
}

// newLossyInternet delays every packet by 30 ms, and the routers lose 1% of what they receive.
func newLossyInternet(t *testing.T, sites ...site) *internet {
	t.Helper()
	n := build(newSlowLAN(t, len(sites), "100mbit", 30*time.Millisecond).lan, sites)
	for i, s := range sites {
		if s != public {
			n.nft(i, `insert rule inet home forward iifname "shoal0" numgen random mod 100 == 0 drop`)
		}
	}
	return n
}

func build(l *lan, sites []site) *internet {
	l.t.Helper()
	need.Program(l.t, "nft")
	n := &internet{lan: l, routers: append([]string{}, l.machines...)}
	n.needRouters()
	for i, s := range sites {
		router := n.routers[i]
		l.ip("-n", router, "-4", "addr", "flush", "dev", "shoal0")
		l.ip("-n", router, "addr", "add", outerIP(i)+"/25", "dev", "shoal0")
		if s == public {
			continue
		}
		home := l.namespace(fmt.Sprint("home", i))
		l.machines[i] = home
		l.ip("link", "add", "shoal0", "netns", home, "type", "veth", "peer", "name", "lan", "netns", router)
		l.ip("-n", router, "addr", "add", "192.168.1.1/24", "dev", "lan")
		l.ip("-n", router, "link", "set", "lan", "up")
		l.ip("-n", home, "addr", "add", homeIP+"/24", "dev", "shoal0")
		l.ip("-n", home, "link", "set", "shoal0", "up")
		l.ip("-n", home, "link", "set", "lo", "up")
		l.ip("-n", home, "route", "add", "default", "via", "192.168.1.1")
		n.sysctl(i, "ipv4/ip_forward", "1")
		n.nft(i, routerRules(s))
	}
	return n
}

// routerRules returns a router's rules. It drops what nobody asked for without an answer, as home routers do.
func routerRules(s site) string {
	rules := `table inet home {
		set used { type inet_proto . inet_service; flags dynamic; }
		chain inbound { type nat hook prerouting priority -100; }
		chain outbound { type nat hook postrouting priority 100; }
		chain forward { type filter hook forward priority 0; policy drop
			iifname "lan" accept
			ct state established,related accept
			ct status dnat accept
		}
		chain input { type filter hook input priority 0; meta nfproto ipv4 iifname "shoal0" drop; }
	}
	`
	masquerade := `add rule inet home outbound meta nfproto ipv4 oifname "shoal0" masquerade`
	switch s {
	case cone: // Linux keeps port numbers, so the outer port is the inner one
		rules += `add rule inet home outbound iif "lan" meta l4proto { tcp, udp } add @used { meta l4proto . th sport }
			add rule inet home inbound iifname "shoal0" meta l4proto . th dport @used dnat ip to ` + homeIP + "\n"
	case symmetric:
		masquerade += " fully-random"
	case noUDP:
		rules += "insert rule inet home forward meta l4proto udp drop\n"
	}
	return rules + masquerade + "\n"
}

// needRouters skips the test if this system can't translate addresses. Any later failure is the test's own.
func (n *internet) needRouters() {
	n.t.Helper()
	const probe = `add table inet probe
add chain inet probe out { type nat hook postrouting priority 100; }
add rule inet probe out ct state new masquerade
delete table inet probe`
	if out, err := n.tryNFT(0, probe); err != nil {
		need.Skip(n.t, "NAT in the kernel", fmt.Sprintf("%v: %s", err, out))
	}
	if err := n.trySysctl(0, "ipv4/ip_forward", "0"); err != nil {
		need.Skip(n.t, "permission to route", err)
	}
}

// nft changes the rules of site i's router.
func (n *internet) nft(i int, rules string) {
	n.t.Helper()
	if out, err := n.tryNFT(i, rules); err != nil {
		n.t.Fatalf("nft: %v: %s", err, out)
	}
}

func (n *internet) tryNFT(i int, rules string) ([]byte, error) {
	cmd := exec.Command("ip", "netns", "exec", n.routers[i], "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules + "\n")
	return cmd.CombinedOutput()
}

// sysctl sets a file under /proc/sys/net on site i's router.
func (n *internet) sysctl(i int, name, value string) {
	n.t.Helper()
	if err := n.trySysctl(i, name, value); err != nil {
		n.t.Fatal(err)
	}
}

func (n *internet) trySysctl(i int, name, value string) error {
	return inNamespace(n.routers[i], func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) })
}

// addIPv6 gives site i a public IPv6 network. A home's router doesn't translate it, but still guards it.
func (n *internet) addIPv6(i int) {
	router, outer := n.routers[i], func(i int) string { return fmt.Sprint("2001:3::", i+1) }
	n.ip("-n", router, "addr", "add", outer(i)+"/64", "dev", "shoal0", "nodad")
	for other := range n.routers {
		if other != i {
			n.ip("-n", router, "route", "add", fmt.Sprintf("2001:3:%d::/64", other+1), "via", outer(other))
		}
	}
	if home := n.machines[i]; home != router {
		n.sysctl(i, "ipv6/conf/all/forwarding", "1")
		n.ip("-n", router, "addr", "add", fmt.Sprintf("2001:3:%d::1/64", i+1), "dev", "lan", "nodad")
		n.ip("-n", home, "addr", "add", fmt.Sprintf("2001:3:%d::10/64", i+1), "dev", "shoal0", "nodad")
		n.ip("-n", home, "-6", "route", "add", "default", "via", fmt.Sprintf("2001:3:%d::1", i+1))
	}
}

// received returns the bytes that site i has received from the internet.
func (n *internet) received(i int) float64 {
	n.t.Helper()
	var links []struct {
		Stats64 struct{ RX struct{ Bytes float64 } }
	}
	text, err := exec.Command("ip", "-n", n.routers[i], "-s", "-j", "link", "show", "shoal0").Output()
	if err == nil {
		err = json.Unmarshal(text, &links)
	}
	if err != nil || len(links) != 1 {
		n.t.Fatalf("what site %d has received: %v, %s", i, err, text)
	}
	return links[0].Stats64.RX.Bytes
}

// relay starts `shoal relay` at site i, and returns the value for --relay that it prints.
func (n *internet) relay(i int, flags ...string) (p *program, address string) {
	n.t.Helper()
	p = n.start(i, append([]string{"relay", "--identity", n.caches[i] + "/relay.key"}, flags...)...)
	_, address, _ = strings.Cut(p.says(n.t, "is ready"), "--relay ")
	return p, address
}
