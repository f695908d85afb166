package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
)

// lan is an isolated network whose machines are network namespaces. Machine i has the address 10.77.0.1+i.
type lan struct {
	program  string // the executable to start; "" means the test binary
	t        *testing.T
	number   int64    // unique within this process
	hub      string   // the namespace with the switches
	machines []string // namespaces
	caches   []string // each machine's cache folder
}

var lans atomic.Int64

// newLAN creates n machines, which are removed when the test ends.
func newLAN(t *testing.T, n int) *lan {
	t.Helper()
	need.Root(t)
	need.Program(t, "ip")
	l := &lan{t: t, number: lans.Add(1)}
	l.hub = l.namespace("hub")
	// A switch has no firewall. The setting only exists if the kernel has that module, so an error is fine.
	_ = inNamespace(l.hub, func() error {
		return os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte("0"), 0)
	})
	for _, name := range []string{"hub", "far"} {
		l.ip("-n", l.hub, "link", "add", name, "type", "bridge")
		l.ip("-n", l.hub, "link", "set", name, "up")
	}
	for i := range n {
		name := l.namespace(fmt.Sprint(i))
		l.ip("link", "add", "shoal0", "netns", name, "type", "veth", "peer", "name", port(i), "netns", l.hub)
		l.ip("-n", l.hub, "link", "set", port(i), "master", "hub", "up")
		l.ip("-n", name, "addr", "add", fmt.Sprintf("10.77.0.%d/24", i+1), "dev", "shoal0")
		l.ip("-n", name, "link", "set", "shoal0", "up")
		l.ip("-n", name, "link", "set", "lo", "up")
		l.machines, l.caches = append(l.machines, name), append(l.caches, t.TempDir())
	}
	return l
}

// namespaces creates a lan and returns its machines' names for `ip netns exec`.
func namespaces(t *testing.T, n int) []string {
	t.Helper()
	return newLAN(t, n).machines
}

// ip runs the program ip.
func (l *lan) ip(args ...string) {
	l.t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		why := fmt.Sprintf("ip %s: %s", strings.Join(args, " "), strings.TrimSpace(string(out)))
		if len(l.machines) == 0 {
			need.Skip(l.t, "network namespaces", why)
		}
		l.t.Fatal(why) // the system has made one machine, so it lacks nothing
	}
}

// namespace creates a network namespace. It uses Linux's default congestion control, CUBIC, or else Reno, whatever the
// host is set to. See decisions/network.md, "Why do four peers not fill a slow link?".
func (l *lan) namespace(name string) string {
	l.t.Helper()
	name = fmt.Sprintf("%s%d-%s", namespacePrefix(), l.number, name)
	l.ip("netns", "add", name)
	l.t.Cleanup(func() {
		if out, err := exec.Command("ip", "netns", "del", name).CombinedOutput(); err != nil {
			l.t.Errorf("ip netns del %s: %s", name, strings.TrimSpace(string(out)))
		}
	})
	if err := inNamespace(name, func() error {
		const file = "/proc/sys/net/ipv4/tcp_congestion_control"
		if os.WriteFile(file, []byte("cubic"), 0) == nil {
			return nil
		}
		return os.WriteFile(file, []byte("reno"), 0)
	}); err != nil {
		l.t.Logf("keeping the system's congestion control: %v", err)
	}
	return name
}

// port returns the name of machine i's port on the switch.
func port(i int) string { return fmt.Sprint("port", i) }

// start starts the program on machine i, which has folders of its own for its cache and its configuration.
func (l *lan) start(i int, args ...string) *program {
	l.t.Helper()
	there := []string{"netns", "exec", l.machines[i], "env", "XDG_CACHE_HOME=" + l.caches[i],
		"XDG_CONFIG_HOME=" + l.caches[i], cmp.Or(l.program, self(l.t))}
	return startCommand(l.t, "ip", append(there, args...)...)
}

// unplug disconnects machine i, and plug reconnects it.
func (l *lan) unplug(i int) { l.ip("-n", l.hub, "link", "set", port(i), "down") }
func (l *lan) plug(i int)   { l.ip("-n", l.hub, "link", "set", port(i), "up") }

// move connects machines to the switch "hub" or "far". There is no path between the two switches, and packets are
// dropped silently.
func (l *lan) move(to string, machines ...int) {
	for _, i := range machines {
		l.ip("-n", l.hub, "link", "set", port(i), "master", to)
	}
}

// part breaks or repairs the path between two machines. Both can still reach all the others.
func (l *lan) part(a, b int, broken bool) {
	state := map[bool]string{true: "on", false: "off"}[broken]
	for _, i := range []int{a, b} {
		l.ip("-n", l.hub, "link", "set", port(i), "type", "bridge_slave", "isolated", state)
	}
}

// TestTwoMachines trains in two network namespaces that have no loopback address in common: the peers can only meet at
// the addresses in the link and in the log.
func TestTwoMachines(t *testing.T) {
	tier.NeedFull(t)
	ns := namespaces(t, 2)
	file := writeRun(t, smallRun(6))
	up := startCommand(t, "ip", "netns", "exec", ns[0], self(t), "up", file, "--peers", "3", "--report", t.TempDir())
	link := up.line(t, "shoal:")
	up.says(t, "--relay HOST:PORT") // the addresses are private
	here := startCommand(t, "ip", "netns", "exec", ns[1], self(t), "join", link, "--report", t.TempDir())
	there := startCommand(t, "ip", "netns", "exec", ns[1], self(t), "join", link, "--report", t.TempDir())
	var hashes []string
	for _, p := range []*program{up, here, there} {
		hashes = append(hashes, p.line(t, "state hash"))
		if code := p.end(t, patient); code != exitOK {
			t.Errorf("exit code %d, stderr %s", code, p.stderr)
		}
	}
	if hashes[0] != hashes[1] || hashes[0] != hashes[2] {
		t.Errorf("%q: want one hash", hashes)
	}
}

// In another network, a link's private address points to the wrong machine, or to the joining machine itself.
func TestLinkOfAnotherNetwork(t *testing.T) {
	parallel(t)
	home, away := newLAN(t, 1), newLAN(t, 2)
	link := home.start(0, "up", writeRun(t, smallRun(6)), "--peers", "2").line(t, "shoal:")
	for _, p := range []*program{away.start(0, "join", link), away.start(1, "join", link)} {
		p.refused(t, "the link works only in the network that it was made in")
	}
}
