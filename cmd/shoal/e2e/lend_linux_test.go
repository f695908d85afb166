package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/cmd/shoal/internal/team"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
)

// statField returns a field of a stat file in /proc, numbered as in proc(5).
func statField(t *testing.T, file string, field int) int {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(strings.Fields(string(text[strings.LastIndex(string(text), ")"):]))[field-2])
	return n
}

// coresUsed measures how many cores a process keeps busy.
func (p *program) coresUsed(t *testing.T, during time.Duration) float64 {
	t.Helper()
	file := fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid)
	ticks := func() int { return statField(t, file, 14) + statField(t, file, 15) }
	before, begin := ticks(), time.Now()
	select {
	case <-time.After(during):
	case <-p.exited:
		t.Fatalf("it has ended; stderr: %s", p.stderr)
	}
	return float64(ticks()-before) / 100 / time.Since(begin).Seconds()
}

func TestLendKeepsToCoresAndMemory(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	const memory = 256 << 20
	owner, run := newAccount(t), islandRun(1_000_000)
	run.Model.Dim, run.Model.Depth, run.Train.Batch, run.Train.Inner = 192, 6, 32, 20
	lender := newAccount(t).start("lend", owner.invite(), "--cores=1", fmt.Sprint("--memory=", memory))
	up := owner.up("heavy", run, "--cores=1", "--slow=3")
	lender.logs(t, "computing islands")
	cores := lender.coresUsed(t, 5*time.Second)
	lender.until(t, "a round is done", func(s *shoal.Status) bool { return s.Step > 0 })
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", lender.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	peak, _ := strconv.Atoi(strings.Fields(rest)[0])
	if t.Logf("%.2f cores, and at most %d MiB", cores, peak>>10); cores > 1.1 || peak<<10 > memory {
		t.Error("that is more than was lent")
	}
	lender.cmd.Process.Signal(syscall.SIGSTOP) // or threads could end meanwhile
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", lender.cmd.Process.Pid))
	if len(threads) < 2 {
		t.Fatalf("threads %q", threads)
	}
	for _, file := range threads {
		if nice := statField(t, file, 19); nice < 10 {
			t.Errorf("%s: niceness %d", file, nice)
		}
	}
	up.cmd.Process.Kill()
}

// Owner and lender are in homes whose routers allow no direct connection. The relay restarts between two runs.
func TestLendBetweenHomes(t *testing.T) {
	tier.NeedLong(t)
	timed(t)
	n := newInternet(t, public, portwise, symmetric)
	relay, at := n.relay(0, "--carry", "100Mbit")
	lender := n.start(2, "lend", n.start(1, "invite", "--team", "--relay", at).line(t, team.Prefix))
	lender.logs(t, "waiting for a run")
	idle := lender.coresUsed(t, 40*time.Second)
	t.Logf("waiting takes %.2f%% of a core", 100*idle)
	speed.Limit(t, idle < 0.01, "waiting takes %.2f%% of a core, want less than 1%%", 100*idle)
	serve := func() {
		up := n.start(1, "up", writeRun(t, smallRun(6)), "--team", "--peers=2", "--page=none")
		lender.logs(t, "has finished", up.line(t, "shoal:"))
		ends(t, undisturbed(t, 6), up)
	}
	serve()
	carriedBy(t, relay)
	lender.logs(t, "the team's relay "+outerIP(0)+":4001 doesn't answer")
	n.relay(0, "--carry", "100Mbit")
	n.ip("-n", n.routers[1], "addr", "del", outerIP(1)+"/25", "dev", "shoal0") // the provider gives a new address
	n.ip("-n", n.routers[1], "addr", "add", outerIP(9)+"/25", "dev", "shoal0")
	serve()
}

// The owner has another address than the link says, and changes it again while the lender's cable is out.
func TestLendFindsTheOwnersNewAddress(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	l := newLAN(t, 2)
	move := func(address string) {
		l.ip("-n", l.machines[0], "addr", "flush", "dev", "shoal0")
		l.ip("-n", l.machines[0], "addr", "add", address+"/24", "dev", "shoal0")
	}
	link := l.start(0, "invite", "--team").line(t, team.Prefix)
	move("10.77.0.77")
	lender := l.start(1, "lend", link)
	up := l.start(0, "up", writeRun(t, smallRun(6)), "--team", "--peers=2", "--page=none")
	lender.logs(t, "has finished")
	ends(t, undisturbed(t, 6), up)

	l.unplug(1)
	up = l.start(0, "up", writeRun(t, smallRun(1_000_000)), "--team", "--peers=2", "--page=none", "--slow=50")
	runLink := up.line(t, "shoal:")
	up.says(t, "your team's lenders can join")
	move("10.77.0.78")
	l.plug(1)
	lender.logs(t, "with 2 peers", runLink)

	l.ip("-n", l.machines[1], "addr", "flush", "dev", "shoal0") // `shoal join` would now print a link
	l.ip("-n", l.machines[1], "addr", "add", "10.77.0.99/24", "dev", "shoal0")
	lender.logs(t, "address has changed, so its link is now: shoal join [secret]", runLink)
}
