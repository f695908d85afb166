//go:build unix

package e2e

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/internal/testing/usercache"
	"shoal/testnet"
)

// undisturbed returns the state hash of smallRun(steps) on one peer.
func undisturbed(t *testing.T, steps int) string {
	t.Helper()
	return runTestnet(t, testnet.Config{RunFile: smallRun(steps), Peers: 1}).StateHash
}

// ends checks that the programs finish their run with hash.
func ends(t *testing.T, hash string, programs ...*program) {
	t.Helper()
	for i, p := range programs {
		if got := strings.Fields(p.line(t, "state hash"))[2]; got != hash {
			t.Errorf("program %d ended with %s, want %s", i, got, hash)
		}
		if code := p.end(t, patient); code != exitOK {
			t.Errorf("program %d: exit code %d, stderr %q", i, code, p.stderr)
		}
	}
}

// Three daemons survive the kill of the one that started the run.
func TestKilledCreator(t *testing.T) {
	parallel(t)
	const steps = 600
	hash := undisturbed(t, steps)
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--peers", "3", "--listen", "127.0.0.1:0")
	link := up.line(t, "shoal:")
	first := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	second := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	for _, p := range []*program{up, first, second} {
		p.line(t, "step ")
	}
	up.cmd.Process.Kill()
	first.says(t, "was lost")
	ends(t, hash, first, second)
}

// On Ctrl-C a peer hands over its shards, even if it is the only voter. The other peer continues alone. The starter
// keeps what it held.
func TestCtrlC(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	const steps = 1200
	hash := undisturbed(t, steps)
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--peers", "2", "--listen", "127.0.0.1:0")
	join := startProgram(t, "join", up.line(t, "shoal:"), "--listen", "127.0.0.1:0")
	up.line(t, "step ")
	up.cmd.Process.Signal(os.Interrupt)
	up.line(t, "left the run after ")
	up.line(t, "saved       step ")
	if code := up.endsWithin(t, 5*time.Second); code != exitInterrupted || up.stderr.Len() > 0 {
		t.Errorf("exit code %d, stderr %q", code, up.stderr)
	}
	join.says(t, "left")
	ends(t, hash, join)
}

// A peer can join after training has started.
func TestLateJoiner(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	const steps = 2000
	hash := undisturbed(t, steps)
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--listen", "127.0.0.1:0")
	link := up.line(t, "shoal:")
	up.line(t, "step ")
	join := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	join.line(t, "step ")
	ends(t, hash, up, join)
}

// A suspended peer is removed after a while, and rejoins on its own when it resumes.
func TestStoppedPeer(t *testing.T) {
	parallel(t)
	up := startProgram(t, "up", writeRun(t, smallRun(1_000_000)), "--peers", "3", "--listen", "127.0.0.1:0")
	link := up.line(t, "shoal:")
	other := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	victim := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	name := victim.name(t)
	for _, p := range []*program{up, other, victim} {
		p.line(t, "step ")
	}
	victim.cmd.Process.Signal(syscall.SIGSTOP)
	up.lost(t, name)
	victim.cmd.Process.Signal(syscall.SIGCONT)
	victim.says(t, "joining again")
	up.says(t, name+" joined")
	victim.line(t, "step ")
	other.line(t, "step ")
}

// A peer resumes after 30 seconds, long after it was removed. The others ignore its messages and tell it that it is no
// longer a member, so it rejoins as a newcomer. All peers end with the right hash.
func TestStoppedForLong(t *testing.T) {
	tier.NeedLong(t)
	const away = 30 * time.Second
	run, hash, slow := paced(t, 3, 40*time.Second)
	usercache.Own(t)
	up := startProgram(t, "up", writeRun(t, run), "--peers", "3", "--listen", "127.0.0.1:0", slow)
	link := up.line(t, "shoal:")
	other := startProgram(t, "join", link, "--listen", "127.0.0.1:0", slow)
	victim := startProgram(t, "join", link, "--listen", "127.0.0.1:0", slow)
	name := victim.name(t)
	id := victim.safe(t, 1).Peer
	victim.cmd.Process.Signal(syscall.SIGSTOP)
	back := time.After(away)
	up.lost(t, name)
	at := up.after(t, 5)
	<-back
	victim.cmd.Process.Signal(syscall.SIGCONT)
	victim.says(t, "joining again as a newcomer")
	s := up.until(t, "it is in the view again", func(s *shoal.Status) bool { return s.InView() == 3 })
	old, now := memberOf(at, id), memberOf(s, id)
	if old != nil || now == nil {
		t.Errorf("while it was stopped it was member %+v, now it is %+v", old, now)
	}
	ends(t, hash, up, other, victim)
}

// memberOf returns the member of the view with the given peer id, or nil.
func memberOf(s *shoal.Status, id string) any {
	for _, m := range s.Members {
		if m.Peer == id && m.Rank >= 0 {
			return m
		}
	}
	return nil
}

// With two daemons, only one is a voter. If it dies, the other waits and says why, until `shoal recover` is run.
func TestRecover(t *testing.T) {
	parallel(t)
	for name, signal := range map[string]syscall.Signal{"killed": syscall.SIGKILL, "stopped": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			if signal == syscall.SIGSTOP {
				tier.NeedLong(t)
			}
			recovers(t, signal)
		})
	}
}

// recovers sends signal to the voter of two peers and recovers the run on the other.
func recovers(t *testing.T, signal syscall.Signal) {
	const steps = 1200
	hash := undisturbed(t, steps)
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--peers", "2", "--listen", "127.0.0.1:0")
	join := startProgram(t, "join", up.line(t, "shoal:"), "--listen", "127.0.0.1:0")
	join.line(t, "step ")
	up.cmd.Process.Signal(signal)
	join.says(t, "shoal recover")
	rescue := startProgram(t, "recover", "--yes", "--pid", strconv.Itoa(join.cmd.Process.Pid))
	if code := rescue.end(t, patient); code != exitOK {
		t.Errorf("recover: exit code %d, stderr %q", code, rescue.stderr)
	}
	ends(t, hash, join)
}
