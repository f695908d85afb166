package round

import (
	"slices"
	"testing"
	"time"
)

// table drives a board by hand. All devices are attached to the site "s".
type table struct {
	*board
	report report
	now    time.Time
	last   plan
}

var right, wrong = Hash{1}, Hash{2}

func newTable(islands int, checked float64) *table {
	b := &table{board: &board{islands: islands, checked: checked, reports: map[string]report{},
		convicted: map[string]Device{}, proven: map[string]bool{}}, report: report{Start: Hash{9}}, now: time.Unix(1, 0)}
	b.begin(nil, b.report.Start, 0, inner, b.now)
	return b
}

// who names devices by their first letter: s for a site, w for a worker, and v for a volunteer.
func who(peer string) identity {
	return identity{Peer: peer, Role: map[byte]Role{'s': AsSite, 'w': AsWorker, 'v': AsVolunteer}[peer[0]]}
}

func (b *table) step() {
	b.reports["s"] = b.report
	b.last = b.plan([]string{"s"}, b.now)
}

// seat adds idle devices. Volunteers have passed their trial.
func (b *table) seat(peers ...string) {
	for _, peer := range peers {
		b.report.Devices = append(b.report.Devices, presence{who(peer), activity{Start: b.start, Pace: stepTime}})
		b.proven[peer] = true
	}
	b.step()
}

func (b *table) claim(h Hash, peers ...string) {
	for _, peer := range peers {
		b.report.Claims = append(b.report.Claims, claim{Hash: h, By: who(peer)})
	}
	b.report.Holds = append(b.report.Holds, h)
	b.step()
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		checked      float64
		right, wrong []string
		counts       bool
		out          []string
	}{
		"a member alone":                 {1, []string{"w"}, nil, true, nil},
		"a volunteer alone":              {1, []string{"v"}, nil, false, nil},
		"an unchecked volunteer":         {0, []string{"v"}, nil, true, nil},
		"two volunteers":                 {1, []string{"v1", "v2"}, nil, true, nil},
		"one against one":                {0, []string{"v1"}, []string{"v2"}, false, nil},
		"two against one":                {1, []string{"v1", "v2"}, []string{"v3"}, true, []string{"v3"}},
		"a member convicts nobody":       {1, []string{"w"}, []string{"v"}, true, nil},
		"strangers outvote no member":    {1, []string{"w"}, []string{"v1", "v2"}, true, nil},
		"two members":                    {1, []string{"w1"}, []string{"w2"}, false, nil},
		"a volunteer decides between":    {1, []string{"w1", "v"}, []string{"w2"}, true, []string{"w2"}},
		"one device doesn't count twice": {1, []string{"v", "v"}, nil, false, nil},
	} {
		b := newTable(1, c.checked)
		if b.claim(wrong, c.wrong...); len(c.right) > 0 {
			b.claim(right, c.right...)
		}
		got := b.last.Islands[0]
		out := outs(Outcome{Devices: b.last.Out})
		if got.Done != c.counts || got.Done && got.Hash != right || !slices.Equal(out, c.out) {
			t.Errorf("%s: got %+v, with %v out", name, got, out)
		}
	}
}

func TestDoneOnlyWhileSomebodyHasIt(t *testing.T) {
	b := newTable(1, 1)
	b.claim(right, "w")
	b.report.Holds = nil
	if b.seat("s"); b.last.Islands[0].Done || b.last.Tasks["s"].Serial == 0 {
		t.Errorf("got %+v", b.last)
	}
}

func TestFriendsNeverHoldBothCopies(t *testing.T) {
	b := newTable(1, 1)
	b.seat("v1", "v2")
	b.now = b.now.Add(time.Hour) // the first seems to have stalled
	if b.step(); len(b.last.Tasks) != 1 {
		t.Errorf("got %+v", b.last.Tasks)
	}
}

func TestNewIdentityRepeatsASettledIsland(t *testing.T) {
	b := newTable(2, 0.5)
	b.report.Devices = []presence{{who("v"), activity{Start: b.start}}}
	if b.step(); len(b.last.Tasks) != 0 {
		t.Fatalf("it got %+v before any island was settled", b.last.Tasks)
	}
	b.claim(right, "w")
	trial := b.last.Tasks["v"]
	b.report.Devices[0].Activity = activity{Start: b.start, Ended: trial.Serial, Trial: right}
	if b.step(); !trial.Trial || trial.Island != 0 || b.last.Tasks["v"].Island != 1 || b.last.Tasks["v"].Trial {
		t.Errorf("it got %+v, and then %+v", trial, b.last.Tasks)
	}
}

func TestThirdOpinionHasADeadline(t *testing.T) {
	b := newTable(1, 1)
	b.claim(wrong, "v1")
	b.seat("v2")
	b.claim(right, "s")
	if b.seat("s"); b.last.Islands[0].Done || b.last.Tasks["v2"].Serial == 0 {
		t.Errorf("nobody is asked: %+v", b.last)
	}
	b.now = b.now.Add(2 * disputePatience * islandTime)
	if b.step(); !b.last.Islands[0].Done || b.proven["v1"] {
		t.Errorf("the round still waits, or the volunteer is still trusted: %+v", b.last)
	}
}

func TestShareThatIsChecked(t *testing.T) {
	b, drawn := newTable(64, 0.1), 0
	for round := range 50 {
		b.begin(nil, Hash{1, byte(round)}, 0, inner, b.now)
		for _, e := range b.entries {
			if e.drawn {
				drawn++
			}
		}
	}
	if drawn < 260 || drawn > 380 {
		t.Errorf("%d of 3200 islands are checked", drawn)
	}
}

func TestCheckerIsOfAnotherKind(t *testing.T) {
	for _, c := range []struct{ second, want string }{{"daemon", "v3"}, {"browser", "v2"}} {
		b := newTable(1, 1)
		for peer, kind := range map[string]string{"v1": "browser", "v2": "browser", "v3": c.second} {
			id := identity{Peer: peer, Kind: kind, Role: AsVolunteer}
			b.report.Devices = append(b.report.Devices, presence{id, activity{Start: b.start, Pace: stepTime}})
			if b.proven[peer] = true; peer == "v1" {
				b.report.Claims = []claim{{Hash: right, By: id}}
			}
		}
		b.step()
		if _, ok := b.last.Tasks[c.want]; !ok || len(b.last.Tasks) != 1 {
			t.Errorf("with a %s: the tasks are %v, want one for %s", c.second, b.last.Tasks, c.want)
		}
	}
}
