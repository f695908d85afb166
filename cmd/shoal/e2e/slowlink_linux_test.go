package e2e

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/runfile"
)

var measureLinks = flag.Bool("links", false, "also run the speed comparisons on slow links, which take an hour")

// needLinks skips the test unless -links is set.
func needLinks(t *testing.T) {
	t.Helper()
	if !*measureLinks {
		t.Skip("needs -links: run it with `make measure WHAT=links`")
	}
}

// On 100 Mbit/s links, the network limits a linkBound run and the CPU limits a computeBound run.
func linkBound() *shoal.RunFile {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth = 256, 12
	r.Train.Batch, r.Train.Microbatch = 8, 2
	return &r
}

func computeBound() *shoal.RunFile {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth = 128, 6
	r.Train.Batch, r.Train.Microbatch = 3072, 32
	return &r
}

// reportOf trains a run on all machines of l and returns its report.
func reportOf(t *testing.T, l *lan, run *shoal.RunFile) *shoal.Report {
	t.Helper()
	return reportAfter(t, l, writeRun(t, run), func() {})
}

// reportAfter is like reportOf but takes a file. It calls first after the first step is committed.
func reportAfter(t *testing.T, l *lan, file string, first func()) *shoal.Report {
	t.Helper()
	dir := t.TempDir()
	up := l.start(0, "up", file, "--peers", strconv.Itoa(len(l.machines)), "--cores", "1", "--page", "none",
		"--report", dir)
	all := []*program{up}
	link := up.line(t, "shoal:")
	for i := 1; i < len(l.machines); i++ {
		all = append(all, l.start(i, "join", link, "--cores", "1"))
	}
	up.find(t, "reports the first step", func(line string) bool { return strings.HasPrefix(line, "step 1/") })
	first()
	for _, p := range all {
		if code := p.end(t, patient); code != exitOK {
			t.Fatalf("exit code %d, stderr %s", code, p.stderr)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "report.json"))
	if err != nil {
		t.Fatal(err)
	}
	r := new(shoal.Report)
	if err := json.Unmarshal(text, r); err != nil {
		t.Fatal(err)
	}
	return r
}

// On links of 100 Mbit/s and 20 ms each way, communication overlaps computation. In the median of three rounds, a step
// takes at most 15% longer than the slower of the two: the transfer on the busiest link, or the computation. Each round
// measures the computation on unlimited links. The first step is atypical, so its time and bytes are excluded.
func TestSlowLink(t *testing.T) {
	needLinks(t)
	const bits, rounds = 100e6, 3
	for _, peers := range []int{2, 4} {
		for name, run := range map[string]*shoal.RunFile{"link": linkBound(), "compute": computeBound()} {
			t.Run(fmt.Sprintf("%d peers/%s", peers, name), func(t *testing.T) {
				run.Data.Eval, run.Train.Steps, run.Train.Warmup = 0, 10, 2
				var over []float64
				for range rounds {
					fast := reportOf(t, newLAN(t, peers), run)
					l := newSlowLAN(t, peers, "100mbit", 20*time.Millisecond)
					var before []int64
					slow := reportAfter(t, l.lan, writeRun(t, run), func() { before = l.traffic() })
					if fast.StateHash != slow.StateHash {
						t.Errorf("state hash %s on fast links, %s on slow ones", fast.StateHash, slow.StateHash)
					}
					var busiest int64
					for i, n := range l.traffic() {
						busiest = max(busiest, n-before[i])
					}
					step, computing := slow.StepSeconds(), fast.StepSeconds()
					travelling := 8 * float64(busiest) / bits / float64(run.Train.Steps-1)
					over = append(over, step/max(computing, travelling)-1)
					t.Logf("a step takes %s; computing takes %s, bytes %s: %+.0f%%; the first step took %.1f s",
						seconds(step), seconds(computing), seconds(travelling), 100*over[len(over)-1],
						slow.Peers[0].FirstMS/1e3)
					for _, p := range slow.Peers {
						t.Logf("rank %d: %+v, payload %.2f", p.Rank, p.StepMS(), float64(p.PayloadWireBytes)/float64(p.PayloadRawBytes))
					}
				}
				if slices.SortFunc(over, cmp.Compare[float64]); over[rounds/2] > 0.15 {
					t.Errorf("steps take %.0f%% more than bytes or computing", 100*over[rounds/2])
				}
			})
		}
	}
}
