package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/testing/speed"
)

// Two daemons without backups save by the clock, and copy each other's files. That costs at most 5% of their speed, and
// what survives either of them is never older than two intervals.
func TestSavingOnLinks(t *testing.T) {
	speed.Only(t)
	for rate, dim := range map[string]int{"20mbit": 32, "1gbit": 64} {
		t.Run(rate, func(t *testing.T) {
			run, l := smallRun(800), newLAN(t, 2)
			run.Model.Dim, run.Model.Depth, run.Mesh.Backups = dim, 4, 0
			l.limit(rate, 0, 1)
			var ratios []float64
			for range *turns {
				ratios = append(ratios, savingTime(t, l, run, "2s")/savingTime(t, l, run, "0"))
			}
			slices.Sort(ratios)
			t.Logf("time with saving, over time without: %.3f", ratios)
			speed.Limit(t, ratios[len(ratios)/2] <= 1.05, "saving costs over 5%%")
		})
	}
}

// savingTime returns the seconds that a run trains for. Meanwhile it checks the age of each peer's checkpoint.
func savingTime(t *testing.T, l *lan, run *shoal.RunFile, every string) float64 {
	dirs, out := []string{t.TempDir(), t.TempDir()}, t.TempDir()
	up := l.start(0, "up", writeRun(t, run), "--peers=2", "--cores=1", "--page=none", "--report", out,
		"--checkpoint", dirs[0], "--save-every", every)
	all := []*program{up, l.start(1, "join", up.line(t, "shoal:"), "--cores=1", "--checkpoint", dirs[1])}
	intervals, saved := make([]time.Duration, 2), [][]time.Time{{time.Now()}, {time.Now()}}
	oldest, look := 0.0, time.NewTicker(100*time.Millisecond)
	defer look.Stop()
	for ended := every == "0"; !ended; <-look.C {
		for i, p := range all {
			for _, line := range p.said() {
				if told, ok := strings.CutPrefix(line, "saving a checkpoint every "); ok {
					intervals[i], _ = time.ParseDuration(strings.Fields(told)[0])
				}
				ended = ended || strings.HasPrefix(line, fmt.Sprintf("step %d/", run.Train.Steps))
			}
			if at := wholeSince(dirs[i]); at.After(saved[i][len(saved[i])-1]) {
				saved[i] = append(saved[i], at)
			}
			if intervals[i] > 0 {
				oldest = max(oldest, float64(time.Since(saved[i][len(saved[i])-1]))/float64(intervals[i]))
			}
		}
		select {
		case <-up.exited:
			ended = true
		default:
		}
	}
	for _, p := range all {
		if code := p.end(t, patient); code != exitOK {
			t.Fatalf("exit code %d: %s", code, p.stderr)
		}
	}
	if every != "0" {
		copies := min(len(saved[0]), len(saved[1])) - 1
		t.Logf("%d copies, at last every %v; the oldest state was %.2f intervals old", copies, intervals, oldest)
		speed.Limit(t, copies >= 3 && oldest <= 2, "want three copies, and at most two intervals")
	}
	return readReport(t, out).WallSeconds
}

// wholeSince returns when the first file of the newest whole checkpoint in dir was written.
func wholeSince(dir string) (at time.Time) {
	entries, _ := checkpoint.List(dir)
	for _, e := range slices.Backward(entries) {
		if !e.Whole() {
			continue
		}
		for _, f := range e.Manifest.Files {
			if info, err := os.Stat(filepath.Join(e.Path, f.Name)); err == nil && (at.IsZero() || info.ModTime().Before(at)) {
				at = info.ModTime()
			}
		}
		break
	}
	return at
}
