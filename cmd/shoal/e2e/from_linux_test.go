package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// slowStart is a run whose two joiners have begun to download a 16 MiB parent model over 2 Mbit/s links.
type slowStart struct {
	*slowLAN
	peers        []*program
	parent, hash string
	link         string // of a joiner
}

func newSlowStart(t *testing.T) *slowStart {
	tier.NeedLong(t)
	s := &slowStart{slowLAN: newSlowLAN(t, 3, "2mbit", 20*time.Millisecond)}
	s.parent = tasktest.Parent(t, runfile.Model{Type: "gpt", Vocab: 320, Context: 65536, Dim: 64, Depth: 1, Heads: 2},
		task.BuildModel)
	run := initFrom(t, s.parent, "--data", logChats, "--steps", "2")
	run.Mesh.Standby = "never"
	s.hash = upAlone(t, run).StateHash
	up := s.start(0, "up", writeRun(t, run), "--peers", "3", "--cores", "1", "--page", "none")
	link := up.line(t, "shoal:")
	s.peers = []*program{up, s.start(1, "join", link, "--cores", "1"), s.start(2, "join", link, "--cores", "1")}
	own := s.peers[1].says(t, "shoal:")
	s.link = own[strings.Index(own, "shoal:"):]
	up.says(t, "sending the model to other peers")
	return s
}

// finish lifts the limits, which would make the steps take many minutes, and checks the peers' result.
func (s *slowStart) finish(t *testing.T, peers ...*program) {
	for i, machine := range s.machines {
		for namespace, device := range map[string]string{machine: "shoal0", s.hub: port(i)} {
			out, err := exec.Command("tc", "-n", namespace, "qdisc", "del", "dev", device, "root").CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
	}
	for _, p := range peers {
		if line := p.line(t, "state hash"); !strings.Contains(line, s.hash) {
			t.Errorf("%s, want %s", line, s.hash)
		}
	}
}

// A download may saturate the links for over a minute without causing a warning or a member's removal.
func TestParentOnSlowLinks(t *testing.T) {
	s := newSlowStart(t)
	var lines []string
	for _, p := range s.peers[1:] {
		for line := ""; !strings.Contains(line, "has its part of the model"); lines = append(lines, line) {
			line = p.line(t, "")
		}
	}
	said := strings.Join(append(lines, s.peers[0].said()...), "\n")
	t.Log(said)
	for _, alarm := range []string{"lost", "no step for", "waiting for somebody", "voters"} {
		if strings.Contains(said, alarm) {
			t.Errorf("a peer said %q", alarm)
		}
	}
	s.finish(t, s.peers...)
}

// If the only peer with the parent model dies during the download, the others wait for a peer that has a copy.
func TestLostParent(t *testing.T) {
	s := newSlowStart(t)
	s.peers[0].until(t, "all three vote", func(s *shoal.Status) bool { return s.Survives == 1 })
	s.peers[0].cmd.Process.Kill()
	s.peers[1].says(t, "can run shoal join LINK --from DIR")
	s.start(0, "join", s.link, "--cores", "1", "--from", s.parent)
	s.finish(t, s.peers[1:]...)
}
