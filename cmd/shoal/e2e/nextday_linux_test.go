package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal/internal/testing/tier"

	"shoal"
)

func lastWord(line string) string { return line[strings.LastIndex(line, " ")+1:] }

// bothWays runs f for a sharded run and for one on islands. The runs don't end.
func bothWays(t *testing.T, f func(t *testing.T, run *shoal.RunFile)) {
	tier.NeedLong(t)
	t.Parallel()
	for name, run := range map[string]*shoal.RunFile{"sharded": smallRun(100_000), "islands": islandRun(100_000)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, run)
		})
	}
}

// together waits until all the programs have made a step in one start.
func together(t *testing.T, all ...*program) {
	t.Helper()
	now := all[0].until(t, "all are in one start", func(s *shoal.Status) bool { return s.InView() == len(all) })
	for _, p := range all {
		p.until(t, "it has made a step in that start", func(s *shoal.Status) bool {
			return s.RunID == now.RunID && s.Step > now.Step
		})
	}
}

// A member, a volunteer and a peer that came during the pause all wait for the run. It resumes with the printed
// command, and all links are as before. Then it resumes with new ones.
func TestLinksLast(t *testing.T) {
	parallel(t)
	run, mine := islandRun(100_000), newLaptop(t)
	run.Trust.Volunteers = "unchecked"
	up := mine.start(t, "up", writeRun(t, run), "--peers=3", slowly)
	link, forVolunteers := up.line(t, "shoal:"), lastWord(up.line(t, "for volunteers: "))
	member := newLaptop(t).start(t, "join", link, "--wait=1h", slowly)
	volunteer := newLaptop(t).start(t, "join", forVolunteers, slowly)
	pause := func(waiting ...*program) (resume string) {
		for _, p := range waiting {
			p.line(t, "step ")
		}
		mine.pause(t)
		resume = up.line(t, "to resume ")
		up.end(t, patient)
		for _, p := range waiting {
			p.line(t, "waiting for the run until ")
		}
		return resume + " " + slowly
	}
	resume := pause(member, volunteer)
	for _, file := range mine.find(".config/shoal/runs/*/*") {
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", file, info, err)
		}
	}
	late := newLaptop(t).start(t, "join", link, "--wait=1h", slowly)
	late.line(t, "waiting for the run until ")
	if tier.Long() {
		<-time.After(3 * time.Minute) // longer than any timeout
	}

	up = mine.paste(t, resume)
	if again := up.line(t, "shoal:"); again != link {
		t.Errorf("the link is %s, and was %s", again, link)
	}
	together(t, up, member, late)
	up = mine.paste(t, pause(member, late, volunteer)+" --new-links --peers=1")
	for _, p := range []*program{member, late, volunteer} {
		p.refused(t, "the run has new links")
	}
	newLaptop(t).start(t, "join", up.line(t, "shoal:"), slowly).line(t, "step ")
}

// The only site sleeps for three minutes, and its worker waits for it.
func TestWorkerOutwaitsASleep(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	l := newLAN(t, 2)
	up := l.start(0, "up", writeRun(t, islandRun(100_000)), "--peers=2", slowly)
	worker := l.start(1, "join", up.line(t, "shoal:"), "--compute-only", slowly)
	worker.line(t, "step ")
	l.unplug(0)
	up.cmd.Process.Signal(syscall.SIGSTOP)
	<-time.After(3 * time.Minute)
	l.plug(0)
	up.cmd.Process.Signal(syscall.SIGCONT)
	step := up.after(t, 1).Step
	worker.until(t, "it is back", func(s *shoal.Status) bool { return s.Step > step })
}

// The page keeps its port and its codes, although a lower port has become free.
func TestPageAddressLasts(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	l, file, dir := newLAN(t, 1), writeRun(t, smallRun(100_000)), t.TempDir()
	other := l.start(0, "up", file, "--peers=2")
	other.line(t, "or in a browser: ")
	up := l.start(0, "up", file, "--checkpoint", dir, slowly)
	addresses := []string{up.line(t, "or in a browser: "), up.line(t, "to watch only: ")}
	up.line(t, "step ")
	for _, p := range []*program{other, up} {
		p.cmd.Process.Signal(os.Interrupt)
		p.end(t, patient)
	}
	join := l.start(0, "join", lastWord(addresses[0]), "--wait=1h", slowly)
	up = l.start(0, "up", file, "--checkpoint", dir, "--resume", slowly)
	for _, before := range addresses {
		up.line(t, before)
	}
	together(t, up, join)
}

// The starter leaves, and resumes out of reach while its friends train on. When they meet, it joins them.
func TestStartsMeet(t *testing.T) {
	bothWays(t, func(t *testing.T, run *shoal.RunFile) {
		l, dir := newLAN(t, 3), t.TempDir()
		run.Mesh.Backups, run.Mesh.Standby = 2, "never"
		file := writeRun(t, run)
		up := l.start(0, "up", file, "--peers=3", "--checkpoint", dir, slowly)
		link := up.line(t, "shoal:")
		friends := []*program{l.start(1, "join", link, slowly), l.start(2, "join", link, slowly)}
		up.safe(t, 1)
		up.cmd.Process.Signal(os.Interrupt)
		up.end(t, patient)
		first := friends[0].after(t, 40).RunID
		l.move("far", 0)
		up = l.start(0, "up", file, "--checkpoint", dir, "--resume", "--slow=1000")
		up.line(t, "resuming from ")
		up.until(t, "it trains alone", func(s *shoal.Status) bool { return s.InView() == 1 && s.RunID != first })
		l.move("hub", 0)
		up.says(t, "joining the other")
		together(t, friends[0], friends[1], up)
		if now := up.status(t).RunID; now != first {
			t.Errorf("they are in start %s, not in %s, which was ahead", now, first)
		}
	})
}

// The starter is killed, and its friend waits for it. The friend has steps that no disk has, and brings them along.
func TestStuckFriendFindsTheResumedRun(t *testing.T) {
	bothWays(t, func(t *testing.T, run *shoal.RunFile) {
		l, dir := newLAN(t, 2), t.TempDir()
		run.Mesh.Standby = "never"
		line := []string{"up", writeRun(t, run), "--peers=2", "--checkpoint", dir, slowly}
		up := l.start(0, line...)
		friend := l.start(1, "join", up.line(t, "shoal:"), slowly)
		friend.until(t, "it has trained", func(s *shoal.Status) bool { return s.Step >= 20 })
		up.cmd.Process.Kill()
		stuck := friend.until(t, "it is stuck", func(s *shoal.Status) bool { return s.Stuck != "" })
		up = l.start(0, append(line, "--resume")...)
		friend.says(t, "has resumed the run: joining it")
		up.line(t, fmt.Sprintf("resuming from the checkpoint of step %d,", stuck.Step))
		together(t, up, friend)
	})
}

// The starter gets a new address. It prints its new link, and those who have only the old one come back.
func TestNewAddress(t *testing.T) {
	bothWays(t, func(t *testing.T, run *shoal.RunFile) {
		l := newLAN(t, 3)
		up := l.start(0, "up", writeRun(t, run), "--peers=2", slowly)
		link := up.line(t, "shoal:")
		friend := l.start(1, "join", link, slowly)
		together(t, up, friend)
		var worker *program
		if run.Train.Inner > 1 {
			worker = l.start(2, "join", link, "--compute-only", slowly)
			worker.line(t, "step ")
			up.after(t, 20)
		}
		l.ip("-n", l.machines[0], "addr", "flush", "dev", "shoal0")
		l.ip("-n", l.machines[0], "addr", "add", "10.77.0.77/24", "dev", "shoal0")
		link = lastWord(up.line(t, "this peer's address has changed"))
		up.after(t, 20)
		together(t, up, friend)
		if worker != nil {
			step := up.status(t).Step
			worker.until(t, "it is back", func(s *shoal.Status) bool { return s.Step > step })
		}
		l.start(2, "join", link, slowly).line(t, "step ")
	})
}

// The others finish while the starter sleeps. It is told where the model is.
func TestSleptThroughTheEnd(t *testing.T) {
	bothWays(t, func(t *testing.T, run *shoal.RunFile) {
		l := newLAN(t, 3)
		run.Train.Steps, run.Mesh.Standby = 150, "never"
		up := l.start(0, "up", writeRun(t, run), "--peers=3", "--out", filepath.Join(t.TempDir(), "model"), slowly)
		link := up.line(t, "shoal:")
		friends := []*program{l.start(1, "join", link, slowly), l.start(2, "join", link, slowly)}
		up.safe(t, 1)
		l.unplug(0)
		up.cmd.Process.Signal(syscall.SIGSTOP)
		want := ""
		for _, p := range friends {
			name := p.name(t)
			if p.end(t, patient); len(laptop{p.cmd.Dir}.find("*/model.safetensors")) > 0 {
				want = "the trained model is on the machine of peer " + name + " (10.77.0."
			}
		}
		if want == "" {
			t.Fatal("neither friend has the model")
		}
		l.plug(0)
		up.cmd.Process.Signal(syscall.SIGCONT)
		if run.Train.Inner > 1 {
			up.says(t, want)
		} else {
			up.refused(t, want)
		}
	})
}

// Rank 0 is restarted, and the others can't reach it until it has begun a start of its own.
func TestRestartedRankIsNoTwin(t *testing.T) {
	bothWays(t, func(t *testing.T, run *shoal.RunFile) {
		run.Checkpoint.Every, run.Mesh.Standby = 10, "never"
		j := newJob(t, 3, run, slowly, "--checkpoint", t.TempDir())
		all := []*program{j.rank(0), j.rank(1), j.rank(2)}
		all[1].safe(t, 1)
		all[1].after(t, 20)
		j.move("far", 0)
		all[0].cmd.Process.Kill()
		all[0].end(t, patient)
		all[0] = j.rank(0)
		all[0].line(t, "1 of 3 peers")
		all[1].after(t, 20)
		j.move("hub", 0)
		all[0].says(t, "joining the other")
		together(t, all[1], all[2], all[0])
	})
}
