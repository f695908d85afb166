package status

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"shoal/report"
)

const wrongResult = "got another result than two other devices for island 3 after step 90, as faulty memory can cause"

// onIslands returns a run with three sites, a worker and three volunteers.
func onIslands() *Status {
	s := example()
	s.Strategy, s.Retries, s.Eval, s.Relaying = "islands", 0, nil, Relaying{}
	s.Members, s.Phase, s.Waiting, s.Faults = s.Members[:3], "", nil, nil
	device := func(n int, kind, role string, islands int, here bool, island int) Device {
		return Device{report.Device{Peer: fmt.Sprint("12D3KooWAAAAAAA", n), Kind: kind, Role: role, Islands: islands},
			here, island}
	}
	s.Islands = &Islands{Islands: 8, Inner: 30, Volunteers: "twice", Done: 3, Devices: []Device{
		device(7, "browser", "volunteer", 2, false, 0), device(6, "browser", "volunteer", 1, false, 0),
		device(5, "browser", "volunteer", 3, true, 0), device(4, "daemon", "worker", 6, true, 7),
		device(1, "daemon", "site", 10, true, 4), device(2, "daemon", "site", 9, true, 6),
		device(3, "daemon", "site", 5, true, 5)}}
	s.Islands.Devices[1].Out = wrongResult
	s.Banned = []Ban{{"12D3KooWAAAAAAA6", "peer …AAAAAAA6 " + wrongResult}}
	return s
}

func written(t *testing.T, s *Status) string {
	t.Helper()
	var b strings.Builder
	if err := s.Write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestWriteOnIslands(t *testing.T) {
	got := written(t, onIslands())
	text, err := os.ReadFile(filepath.Join("..", "docs", "reference", "status.md"))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "```\n"+got+"```\n") {
		t.Errorf("docs/reference/status.md does not show\n%s", got)
	}
}

func TestIslandsHaveNoShards(t *testing.T) {
	for _, c := range []struct {
		sites, voters int
		want          string
	}{{1, 1, "its only site"}, {2, 1, "…AAAAAAA1, the only voter"}, {3, 3, "any 1 site"}, {3, 5, "any 2 sites"}} {
		s := onIslands()
		s.Members, s.Voters = s.Members[:c.sites], c.voters
		got := written(t, s)
		if !strings.Contains(got, c.want) || regexp.MustCompile(`shard|back(s )?up|microbatch|range`).MatchString(got) {
			t.Errorf("%d sites and %d voters: want %q and nothing about shards in\n%s", c.sites, c.voters, c.want, got)
		}
	}
}

func TestWorkerHidesPhaseOfSite(t *testing.T) {
	s := onIslands()
	s.Phase = "backward"
	onSite := written(t, s)
	s.Peer = "12D3KooWAAAAAAA4"
	if onWorker := written(t, s); !strings.Contains(onSite, s.Phase) || strings.Contains(onWorker, s.Phase) {
		t.Errorf("want the phase only on the site, got\n%s\n%s", onSite, onWorker)
	}
}

func TestRoundNumber(t *testing.T) {
	s := onIslands()
	s.Steps = 95
	for step, want := range map[int]string{0: "1 of 4, 3 of 8", 30: "2 of 4,", 90: "4 of 4, 3", 95: "4 of 4, done"} {
		if s.Step = step; !strings.HasPrefix(s.round(), want) {
			t.Errorf("step %d: round %q, want %q", step, s.round(), want)
		}
	}
}

func TestManyDevicesAreBounded(t *testing.T) {
	s := onIslands()
	long := strings.Repeat("x\t\x1b[2J\n", 100)
	for i := range 500 {
		s.Islands.Devices = append(s.Islands.Devices, Device{
			report.Device{Peer: fmt.Sprint(long, i), Kind: long, Role: long, Islands: 1e9, Disputes: 1}, true, 64})
	}
	s.Peer = "12D3KooWAAAAAAA7"
	got := written(t, s)
	for line := range strings.Lines(got) {
		if utf8.RuneCountInString(line) > width+1 || strings.ContainsAny(line, "\x1b\t") {
			t.Errorf("line %q", line)
		}
	}
	for _, want := range []string{"\n…AAAAAAA7 ", "peer …AAAAAAA6 got another", "and 474 more, of which 473 here"} {
		if !strings.Contains(got, want) || strings.Count(got, "\n") > 60 {
			t.Errorf("want %q and at most 60 lines in\n%s", want, got)
		}
	}
}
