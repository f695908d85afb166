//go:build linux

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/testnet"
)

// The error names the process at fault, no matter which process complains first.
func TestTestnetNamesTheProcessAtFault(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	for _, c := range []struct {
		name   string
		signal syscall.Signal
		want   []string
	}{
		{"interrupted", syscall.SIGINT, []string{"left: interrupted", ": interrupted"}}, // either side may report it
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			pids, result, _ := startLong(t, testnet.Config{Peers: 3})
			syscall.Kill(pids[1], c.signal)
			err := within(t, 25*time.Second, result)
			who := fmt.Sprintf("testnet: peer 2 (pid %d)", pids[1])
			if err == nil || !strings.HasPrefix(err.Error(), who) {
				t.Fatalf("error %v, want one about %s", err, who)
			}
			what := strings.TrimPrefix(err.Error(), who)
			if !strings.HasSuffix(what, c.want[0]) && !strings.HasSuffix(what, c.want[len(c.want)-1]) {
				t.Errorf("error %v, want %q", err, c.want)
			}
			checkGone(t, pids)
		})
	}
}

// On a machine without a network, `up` warns that other machines can't join.
func TestNoAddress(t *testing.T) {
	tier.NeedFull(t)
	ns := namespaces(t, 1)
	cut := startCommand(t, "ip", "-n", ns[0], "link", "del", "shoal0")
	cut.end(t, patient)
	p := startCommand(t, "ip", "netns", "exec", ns[0], self(t), "up", writeRun(t, smallRun(4)), "--peers", "2")
	p.line(t, "1 of 2 peers")
	p.cmd.Process.Signal(os.Interrupt)
	p.end(t, patient)
	got := p.stderr.String()
	if !strings.HasPrefix(got, "shoal: this machine has no network address that others can reach") {
		t.Errorf("stderr is %q", got)
	}
}
