package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"shoal/report"
)

func TestStepTable(t *testing.T) {
	s := StepTimes{Name: "digits", Steps: 30, StepMS: 40, SamplesPerSecond: 1600, Peers: []stepPeerTime{
		{Rank: 0, TimeMS: report.Times{Compute: 20, Parameters: 8, Reduce: 6, Commit: 2, Update: 3, Idle: 1}},
		{Rank: 1, TimeMS: report.Times{Compute: 123456.7, Commit: 1000}},
		{Rank: 31},
	}}
	const want = `digits, 30 steps of 3 peers: 40.0 ms per step, 1600 samples/s

Time in an average step, in milliseconds and percent:

rank    compute parameters     reduce     commit     update       idle     step
   0  20.0  50%   8.0  20%   6.0  15%   2.0   5%   3.0   8%   1.0   2%     40.0
   1  123s  99%   0.0   0%   0.0   0%  1000   1%   0.0   0%   0.0   0%     124s
  31   0.0   0%   0.0   0%   0.0   0%   0.0   0%   0.0   0%   0.0   0%      0.0
`
	var b strings.Builder
	if err := s.print(&b); err != nil {
		t.Fatal(err)
	}
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
	for line := range strings.Lines(b.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
			t.Errorf("a line of %d columns: %q", n, line)
		}
	}
}
