package e2e

import (
	"testing"
	"time"

	"shoal/internal/testing/tier"
)

// Routers forget a connection after 30 s of silence. No step is lost in ten minutes, and the relay still finds the run.
func TestForgetfulRouters(t *testing.T) {
	tier.NeedLong(t)
	n := newInternet(t, public, portwise, portwise, symmetric, portwise)
	for i := 1; i < len(n.routers); i++ {
		for _, name := range []string{"udp_timeout", "udp_timeout_stream", "tcp_timeout_established"} {
			n.sysctl(i, "netfilter/nf_conntrack_"+name, "30")
		}
		n.sysctl(i, "netfilter/nf_conntrack_tcp_loose", "0")
	}
	_, at := n.relay(0, "--carry", "100Mbit")
	file := writeRun(t, smallRun(1_000_000))
	up := n.start(1, "up", file, "--peers", "3", "--relay", at, "--slow=200", "--page", "none")
	link := up.line(t, "shoal:")
	all := []*program{up, n.start(2, "join", link, "--slow=200"), n.start(3, "join", link, "--slow=200")}
	step := up.safe(t, 1).Step
	for range 60 {
		<-time.After(10 * time.Second)
		for _, p := range all {
			if s := p.status(t); len(s.Faults) > 0 || s.InView() != 3 || s.Step <= step {
				t.Fatalf("at step %d after %d: %d peers, faults %+v", s.Step, step, s.InView(), s.Faults)
			}
		}
		step = up.status(t).Step
	}
	t.Logf("%d steps", step)
	n.start(4, "join", link).line(t, "step ")
}
