//go:build unix

package e2e

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/internal/testing/usercache"
)

// processesUp starts a run of n processes and waits until it can survive the given number of deaths. all[0] is the
// creator.
func processesUp(t *testing.T, n int, run *shoal.RunFile, deaths int) (all []*program, names []string, link string) {
	t.Helper()
	usercache.Own(t)
	up := startProgram(t, "up", writeRun(t, run), "--peers", strconv.Itoa(n), "--listen", "127.0.0.1:0", "--cores", "1")
	link = up.line(t, "shoal:")
	all, names = []*program{up}, []string{up.name(t)}
	for range n - 1 {
		p := startProgram(t, "join", link, "--listen", "127.0.0.1:0", "--cores", "1")
		all, names = append(all, p), append(names, p.name(t))
	}
	up.safe(t, deaths)
	return all, names, link
}

// leader returns the leader's index. The run must already have elected one.
func leader(t *testing.T, all []*program) int {
	t.Helper()
	i := slices.IndexFunc(all, func(p *program) bool { s := p.status(t); return s.Leader == s.Peer })
	if i < 0 {
		t.Fatal("nobody leads")
	}
	return i
}

// killed kills the victims at the same time and checks that the others finish with hash.
func killed(t *testing.T, hash string, all []*program, victims ...int) {
	t.Helper()
	for _, i := range victims {
		if err := all[i].cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	var others []*program
	for i, p := range all {
		if !slices.Contains(victims, i) {
			others = append(others, p)
		}
	}
	ends(t, hash, others...)
}

// Five daemons with two backups survive any two simultaneous kills. By default the test kills the leader and one other
// peer. In the long tier it tries every pair.
func TestTwoOfFiveKilled(t *testing.T) {
	tier.NeedFull(t)
	const steps = 500
	hash := undisturbed(t, steps)
	run := smallRun(steps)
	run.Mesh.Backups = 2
	start := func(t *testing.T) []*program {
		all, _, _ := processesUp(t, 5, run, 2)
		return all
	}
	t.Run("leader and another", func(t *testing.T) {
		all := start(t)
		lead := leader(t, all)
		killed(t, hash, all, lead, (lead+1)%5)
	})
	if !tier.Long() {
		return
	}
	for a := range 5 {
		for b := range a {
			t.Run(fmt.Sprintf("%d and %d", b, a), func(t *testing.T) { killed(t, hash, start(t), a, b) })
		}
	}
}

// Three daemons survive the kill of any one. TestKilledCreator covers the first.
func TestOneOfThreeKilled(t *testing.T) {
	tier.NeedLong(t)
	const steps = 400
	hash := undisturbed(t, steps)
	for victim := 1; victim < 3; victim++ {
		t.Run(fmt.Sprint(victim), func(t *testing.T) {
			all, _, _ := processesUp(t, 3, smallRun(steps), 1)
			killed(t, hash, all, victim)
		})
	}
}

// With two daemons, only one is a voter. The run survives the kill of the other.
func TestWhoDoesNotVoteIsKilled(t *testing.T) {
	tier.NeedLong(t)
	const steps = 400
	hash := undisturbed(t, steps)
	all, _, _ := processesUp(t, 2, smallRun(steps), 0)
	s := all[0].until(t, "there is a backup of everything",
		func(s *shoal.Status) bool { return s.Redundancy == 1 && s.Step > 0 })
	if s.Voters != 1 {
		t.Fatalf("%d voters: %+v", s.Voters, s.Members)
	}
	voter := slices.IndexFunc(all, func(p *program) bool {
		id := p.status(t).Peer
		for _, m := range s.Members {
			if m.Peer == id {
				return m.Voter
			}
		}
		return false
	})
	killed(t, hash, all, 1-voter)
}

// freeAddress returns a loopback address with an unused port.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// After the run's creator is gone, a newcomer can join through another peer's address.
func TestJoinWithoutTheCreator(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	const steps = 2500 // long enough that the run is still going when the newcomer arrives
	hash := undisturbed(t, steps)
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--peers", "3", "--listen", "127.0.0.1:0", "--cores", "1")
	link := up.line(t, "shoal:")
	invitation := strings.Fields(up.line(t, "or, with the address of any peer: shoal join "))[9]
	address := freeAddress(t)
	all := []*program{startProgram(t, "join", link, "--listen", address, "--cores", "1"),
		startProgram(t, "join", link, "--listen", "127.0.0.1:0", "--cores", "1")}
	up.safe(t, 1)
	up.cmd.Process.Kill()
	<-up.exited
	lost := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	late := startProgram(t, "join", invitation, "--via", address, "--listen", "127.0.0.1:0", "--cores", "1")
	late.line(t, "step ")
	ends(t, hash, append(all, late)...)
	lost.refused(t, "it has ended, or it is on another machine")
}

// interrupted checks that a program left its run gracefully.
func interrupted(t *testing.T, p *program) {
	t.Helper()
	p.line(t, "left the run after ")
	want := "shoal: interrupted\n"
	if p.cmd.Args[1] == "up" { // it ends with the command to resume instead
		p.line(t, "saved       ")
		want = ""
	}
	if code := p.endsWithin(t, 6*time.Second); code != exitInterrupted || p.stderr.String() != want {
		t.Errorf("exit code %d, stderr %q", code, p.stderr)
	}
}

// Two peers leave at the same time. Both hand over their shards, and nothing is lost.
func TestTwoCtrlC(t *testing.T) {
	speed.Mark(t)
	tier.NeedLong(t)
	const steps = 500
	hash := undisturbed(t, steps)
	all, names, _ := processesUp(t, 4, smallRun(steps), 1)
	lead := leader(t, all)
	goes := []int{lead, (lead + 1) % 4}
	for _, i := range goes {
		all[i].cmd.Process.Signal(os.Interrupt)
	}
	for _, i := range goes {
		interrupted(t, all[i])
	}
	stay := []*program{all[(lead+2)%4], all[(lead+3)%4]}
	for _, p := range stay {
		s := p.until(t, "two are in the view", func(s *shoal.Status) bool { return s.InView() == 2 })
		if len(s.Faults) > 0 {
			t.Errorf("a graceful leave was counted as a fault (%s): %+v", names, s.Faults)
		}
	}
	ends(t, hash, stay...)
}

// If all peers leave at once, none waits for another to take over. They save a checkpoint instead.
func TestCtrlCOfAll(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	all, _, _ := processesUp(t, 3, smallRun(1_000_000), 0)
	all[0].after(t, 1)
	for _, p := range all {
		p.cmd.Process.Signal(os.Interrupt)
	}
	savers := 0
	for i, p := range all {
		code, stderr := p.endsWithin(t, 3*time.Second), "shoal: interrupted\n" // it may be quick enough to hand over
		said := p.said()
		if slices.ContainsFunc(said, func(line string) bool { return strings.HasPrefix(line, "saved ") }) {
			savers, stderr = savers+1, ""
		}
		if code != exitInterrupted || p.stderr.String() != stderr {
			t.Errorf("peer %d: exit code %d, stdout %q, stderr %q", i, code, said, p.stderr)
		}
	}
	if savers == 0 {
		t.Error("nobody has saved a checkpoint")
	}
}

// The last peer can't hand over its shards, so it saves a checkpoint.
func TestCtrlCOfTheLast(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	all, _, _ := processesUp(t, 2, smallRun(1_000_000), 0)
	all[1].cmd.Process.Signal(os.Interrupt)
	interrupted(t, all[1])
	last := all[0]
	last.says(t, "this peer is alone now")
	last.after(t, 10)
	last.cmd.Process.Signal(os.Interrupt)
	last.line(t, "saved       step ")
	if code := last.endsWithin(t, 5*time.Second); code != exitInterrupted || last.stderr.Len() > 0 {
		t.Errorf("exit code %d, stderr %q", code, last.stderr)
	}
}

// A second Ctrl-C exits at once, even if the other peers don't answer. The run survives.
func TestCtrlCTwice(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	all, names, _ := processesUp(t, 3, smallRun(1_000_000), 1)
	for _, p := range all[1:] {
		p.cmd.Process.Signal(syscall.SIGSTOP) // otherwise all[0] would leave before the second Ctrl-C
	}
	impatient := all[0]
	impatient.cmd.Process.Signal(os.Interrupt)
	impatient.says(t, "leaving: ")
	impatient.cmd.Process.Signal(os.Interrupt)
	if code := impatient.endsWithin(t, time.Second); code != exitInterrupted {
		t.Errorf("exit code %d, stderr %q", code, impatient.stderr)
	}
	if said := strings.Join(impatient.said(), "\n"); strings.Contains(said, "left the run") {
		t.Errorf("it waited for the handover: %s", said)
	}
	for _, p := range all[1:] {
		p.cmd.Process.Signal(syscall.SIGCONT)
	}
	all[1].lost(t, names[0])
	all[1].after(t, 10)
}
