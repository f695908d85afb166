package cli

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// screen replays the carriage returns in a terminal's output.
func screen(out string) (rows []string) {
	for row := range strings.SplitSeq(out, "\n") {
		var cells []rune
		for part := range strings.SplitSeq(row, "\r") {
			r := []rune(part)
			cells = append(r, cells[min(len(r), len(cells)):]...)
		}
		rows = append(rows, strings.TrimRight(string(cells), " "))
	}
	return rows
}

func TestBarOnTerminal(t *testing.T) {
	d, out, now := stopClock(t, 60)
	shows := func(after time.Duration, want ...string) {
		t.Helper()
		*now = now.Add(after)
		if d.showBar(); !slices.Equal(screen(out.String()), want) {
			t.Errorf("the terminal shows %q, want %q", screen(out.String()), want)
		}
	}
	d.linkDue = true
	d.Work("reading", 0, 0)
	shows(0, "")
	shows(2*time.Second, "reading, 2 s")
	d.Work("tokenizing a file with a very long name", 0, 100)
	d.Work("tokenizing a file with a very long name", 25, 100)
	d.Notice("a notice")
	shows(10*time.Second, "a notice", "tokenizing a file with a…  [###            ] 25%  0:30 left")
	d.Work("tokenizing a file with a very long name", 100, 100)
	shows(0, "a notice", "reading, 12 s")
	d.Work("reading", 1, 1)
	shows(time.Second, "a notice", "")

	const line = "step 1/450  loss 1.5000  4 peers"
	d.Progress(step(1))
	d.Work("computing step 2", 0, 10)
	shows(2*time.Second, "a notice", line)
	shows(time.Second, "a notice", line, "computing step 2  [               ]  0%  3 s")
	d.Close()
	shows(time.Second, "a notice", line, "")
}

func TestWorkInPipe(t *testing.T) {
	d, stdout, _ := stopClock(t, 0)
	early, stderr, now := stopClock(t, 0)
	d.linkDue, d.early = true, early
	d.Work("hashing a small file", 0, 1000)
	d.Work("hashing a small file", 1000, 1000)
	if d.Notice("a notice"); stderr.Len() > 0 {
		t.Errorf("a quick start prints %q", stderr)
	}
	for done := range int64(41) {
		d.Work("tokenizing", done<<20, 40<<20)
		*now = now.Add(time.Second)
	}
	d.Link("shoal:link")
	d.Notice("another")
	want := "tokenizing\ntokenizing: 37%, 0:25 left\ntokenizing: 75%, 0:10 left\n"
	if stderr.String() != want || stdout.String() != "shoal:link\na notice\nanother\n" {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}
