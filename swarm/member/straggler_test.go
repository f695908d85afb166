package member

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestDeadline(t *testing.T) {
	for _, x := range []struct {
		recent []uint64
		loads  []int64
		load   int64
		want   uint64
	}{
		{[]uint64{2}, []int64{0}, 0, 50},
		{[]uint64{2, 40, 3}, []int64{0, 0, 0}, 0, 120},
		{[]uint64{2, 40, 3}, []int64{0, 0, 0}, 1000, 120}, // nothing to compare the load with
		{[]uint64{40, 20}, []int64{10, 5}, 1, 120},
		{[]uint64{40, 20}, []int64{10, 5}, 10, 120},
		{[]uint64{40, 20}, []int64{10, 5}, 25, 300},
		{[]uint64{2}, []int64{10}, 20, 50},
		{[]uint64{0}, []int64{10}, 1000, 300}, // a step within one tick still took some time
		{[]uint64{1 << 20}, []int64{1}, 1 << 62, 1 << 40},
	} {
		p := pace{recent: x.recent, loads: x.loads}
		if got := p.deadline(50, x.load); got != x.want {
			t.Errorf("%+v: %d", x, got)
		}
	}
}

func TestCulprits(t *testing.T) {
	for _, x := range []struct {
		name  string
		ready []int // ranks
		waits [][]int
		want  []int
	}{
		{"all are ready", []int{0, 1, 2}, make([][]int, 3), nil},
		{"all are at work", nil, make([][]int, 3), nil},
		{"one is at work, others are ready", []int{0, 2}, make([][]int, 3), []int{1}},
		{"one is at work, others wait for it", nil, [][]int{{1}, nil, {1}}, []int{1}},
		{"a chain: the end is at fault", nil, [][]int{{1}, {2}, nil}, []int{2}},
		{"two wait for each other", nil, [][]int{{1}, {0}, {0, 1}}, []int{0, 1}},
		{"two wait for each other and one of them for a third", nil, [][]int{{1}, {0, 2}, nil}, []int{2}},
		{"two are at work", []int{0}, [][]int{nil, nil, nil, {1, 2}}, []int{1, 2}},
		{"a ready one doesn't get through to one", []int{0, 2}, [][]int{nil, {0}, nil}, []int{1}},
		{"alone", nil, make([][]int, 1), nil},
	} {
		ready := make([]bool, len(x.waits))
		for _, r := range x.ready {
			ready[r] = true
		}
		if got, _ := culprits(ready, x.waits); !slices.Equal(got, x.want) {
			t.Errorf("%s: %v, want %v", x.name, got, x.want)
		}
	}
}

func TestPace(t *testing.T) {
	for _, x := range []struct {
		name          string
		plain, filled uint64
		want          int64
	}{
		{"nothing is known", 0, 100, firstBudget},
		{"no slower", 100, 100, 2 * firstBudget},
		{"a little slower", 100, 116, firstBudget},
		{"much slower", 100, 130, firstBudget / 2},
		{"a tick is nothing", 2, 3, 2 * firstBudget},
	} {
		p := newPace()
		if x.plain > 0 {
			p.committed(x.plain, false)
		}
		if p.committed(x.filled, true); p.budget != x.want {
			t.Errorf("%s: budget %d, want %d", x.name, p.budget, x.want)
		}
	}
	p := newPace()
	for range 100 {
		p.committed(3, false)
		p.committed(3, true)
	}
	if p.budget != maxBudget || len(p.recent) != recentSteps {
		t.Errorf("%+v", p)
	}
}

// hang returns a run of n members in which one has stopped working but still sends heartbeats.
func hang(t *testing.T, n int, who uint64) *cluster { return hangBeside(t, n, who, 0) }

// longLoad is how many times the usual load the member long has in hangBeside.
const longLoad = 200

// hangBeside is like hang, but after the first step, the member long has a large load unless it is passed over.
func hangBeside(t *testing.T, n int, who, long uint64) *cluster {
	s := newCluster(t, n)
	s.config = func(c *Config) {
		c.Loads = func(_, prev []byte, work []int64) []int64 {
			loads := slices.Repeat([]int64{1}, len(work))
			if long > 0 && len(work) == n && prev != nil && work[long-1] >= 0 {
				loads[long-1] = longLoad
			}
			return loads
		}
	}
	s.decided, s.train = never, false
	s.grow(n)
	s.begin()
	s.train = false
	s.tick() // a step is committed: there is a deadline from now on
	s.train, s.idle[who] = true, true
	s.begin()
	s.ticks(3)
	return s
}

// After the first deadline, a straggler gets no work. It gets work again once it is ready.
func TestLateIsPassedOver(t *testing.T) {
	for _, who := range []uint64{1, 2, 4} {
		s := hang(t, 4, who)
		n := s.until(60, "another attempt", func() bool { return s.last(3).Kind == EntryLate })
		e := s.last(3)
		want := make([]int64, 4)
		want[who-1] = -1
		if n < 45 || !slices.Equal(e.Work, want) || string(e.Payload) != "0.0" || e.View != nil {
			t.Errorf("after %d ticks: %+v", n, e)
		}
		s.idle[who] = false
		s.begin()
		s.until(3, "a Commit", func() bool { return s.step(3) > 0 })
		if e := s.last(3); slices.Min(e.Work) != 0 || len(s.inView(3)) != 4 {
			t.Errorf("%+v, view %v", e, s.inView(3))
		}
	}
}

// After the second deadline, a straggler is removed and told so. If it is the leader, it hands over first.
func TestLateIsRemoved(t *testing.T) {
	for _, who := range []uint64{4, 2, 1} {
		s := hang(t, 4, who)
		s.until(300, "a view without it", func() bool { return len(s.inView(3)) == 3 })
		late := 0
		for _, e := range s.entries[3] {
			if e.Kind == EntryLate {
				late++
			}
		}
		f := s.cores[3].Faults()
		if late != 1 || slices.Contains(s.inView(3), who) || len(f) != 1 || f[0].Peer != s.person(who).Peer ||
			!strings.Contains(f[0].Reason, "held the others up") {
			t.Errorf("member %d: %d times late, view %v, faults %+v", who, late, s.inView(3), f)
		}
		if e := s.stopped(who); e == nil || !e.Gone {
			t.Errorf("member %d: %+v", who, e)
		}
		s.until(5, "the others go on", func() bool { return s.step(3) > 3 })
	}
}

// A sole voter or a last holder can't be removed. It is passed over repeatedly, with growing deadlines.
func TestLateStays(t *testing.T) {
	for _, x := range []struct {
		n, backups int
		who        uint64
	}{{2, 1, 1}, {3, 0, 3}} {
		s := hang(t, x.n, x.who)
		s.backups = x.backups
		if x.backups == 0 {
			for _, id := range s.ids {
				st := s.cores[id].st
				st.have = st.have.Clone()
				for i := range st.have.Backups {
					st.have.Backups[i] = nil
				}
			}
		}
		s.ticks(500)
		late := 0
		for _, e := range s.entries[2] {
			if e.Kind == EntryLate {
				late++
			}
		}
		if late < 2 || late > 4 || len(s.inView(2)) != x.n {
			t.Errorf("%+v: %d times late, view %v", x, late, s.inView(2))
		}
	}
}

// If nobody waits, nobody is late, however long a step takes. And there is no deadline before the first Commit.
func TestSlowIsNotLate(t *testing.T) {
	s := newCluster(t, 3)
	s.decided, s.train = never, false
	s.grow(3)
	s.ready(1, s.last(1).Fence, "0.0")
	s.ticks(500)
	s.begin()
	s.train = false
	s.ticks(500) // nobody finishes the next step
	for _, e := range s.entries[1][1:] {
		if e.Kind != EntryCommit {
			t.Errorf("%+v", e)
		}
	}
}

// Heartbeats show who waits for whom. The blame goes to the member that causes the wait.
func TestWhoeverWaitsIsNotLate(t *testing.T) {
	s := hang(t, 3, 3)
	s.idle[2] = true
	fence := s.last(1).Fence
	s.cores[2].own = ownReady{}
	s.cores[1].peers[2].hasReady = false
	s.cores[2].SetWaiting(fence, "gather", 7, []uint64{3})
	s.cores[3].SetWaiting(fence-1, "gather", 7, []uint64{2}) // from an older attempt, so it is ignored
	s.until(60, "another attempt", func() bool { return s.last(1).Kind == EntryLate })
	if e := s.last(1); !slices.Equal(e.Work, []int64{0, 0, -1}) {
		t.Errorf("%+v", e)
	}
	if w := s.cores[1].peers[2].waits; w.phase != "" &&
		fmt.Sprint(w) != fmt.Sprint(waits{fence, "gather", 7, []uint64{3}}) {
		t.Errorf("%+v", w)
	}
}

// A member isn't late while it makes progress on work outside the steps. It becomes late if it hangs there.
func TestUntimedWorkIsNotLate(t *testing.T) {
	for _, who := range []uint64{1, 4} { // the leader and a follower
		s := hang(t, 4, who)
		fence := s.last(3).Fence
		for n := range uint64(1000) {
			if n%20 == 0 {
				s.cores[who].SetUntimed(n + 1)
			}
			s.tick()
		}
		if e := s.last(3); e.Fence != fence {
			t.Fatalf("member %d: %+v", who, e)
		}
		n := s.until(60, "another attempt", func() bool { return s.last(3).Kind == EntryLate })
		s.until(300, "a view without it", func() bool { return len(s.inView(3)) == 3 })
		if n < 25 || slices.Contains(s.inView(3), who) {
			t.Errorf("member %d: late after %d ticks, view %v", who, n, s.inView(3))
		}
	}
}

// ends returns the ticks at which a Late entry came, and the one at which a member was removed, or 0. each runs before
// every tick.
func (s *cluster) ends(ticks int, each func(tick int)) (lates []int, removed int) {
	fence, size := s.last(3).Fence, len(s.inView(3))
	for tick := 1; tick <= ticks; tick++ {
		each(tick)
		if s.tick(); len(s.inView(3)) < size {
			return lates, tick
		}
		if e := s.last(3); e.Fence != fence && e.Kind == EntryLate {
			lates = append(lates, tick)
		}
		fence = s.last(3).Fence
	}
	return lates, 0
}

// A member may stay in one stage for as long as its load explains. Then it loses its work, and then its place.
func TestDeadlineFollowsTheLoad(t *testing.T) {
	for _, who := range []uint64{1, 4} { // the leader and a follower
		s := hangBeside(t, 4, who, who)
		due := 3 * longLoad * int(max(1, s.cores[1].pace.recent[0]))
		lates, removed := s.ends(due+200, func(int) {})
		if len(lates) != 1 || lates[0] < due-10 || lates[0] > due || removed == 0 {
			t.Errorf("member %d: late at %v and removed at %d, with a deadline of %d", who, lates, removed, due)
		}
	}
}

// A member that hangs gains no time from another's long sample, and the other isn't blamed.
func TestHangBesideALongSample(t *testing.T) {
	_, want := hang(t, 4, 4).ends(300, func(int) {})
	s := hangBeside(t, 4, 4, 2)
	s.idle[2], s.cores[2].own, s.cores[1].peers[2].hasReady = true, ownReady{}, false
	lates, removed := s.ends(300, func(int) {
		if work := s.last(3).Work; work[1] < 0 {
			t.Fatalf("work %v", work)
		}
	})
	if len(lates) != 1 || removed == 0 || removed > want+3 || slices.Contains(s.inView(3), 4) {
		t.Errorf("late at %v, removed at %d instead of %d, view %v", lates, removed, want, s.inView(3))
	}
}

// However slowly a member's stages advance, it only loses its work, once. It is removed soon after they stop.
func TestAdvancingIsNeverRemoved(t *testing.T) {
	for seed := range seeds(10) {
		rng := rand.New(rand.NewPCG(seed, 15))
		who := []uint64{1, 2, 4}[seed%3]
		s, unit, next := hang(t, 4, who), 0, 0
		lates, removed := s.ends(1000, func(tick int) {
			if tick >= next {
				unit, next = unit+1, tick+1+rng.IntN(45)
			}
			s.cores[who].SetWaiting(s.cores[who].Fence(), "forward", unit, nil)
		})
		if len(lates) != 1 || lates[0] > 50 || removed > 0 || s.last(3).Work[who-1] >= 0 {
			t.Fatalf("seed %d: late at %v, removed at %d, work %v", seed, lates, removed, s.last(3).Work)
		}
		if _, removed = s.ends(100, func(int) {}); removed == 0 || slices.Contains(s.inView(3), who) {
			t.Errorf("seed %d: it hangs, but the view is %v", seed, s.inView(3))
		}
	}
}

// A member that has lost its work may finish the long stage that it is in.
func TestStageOutlastsItsAttempt(t *testing.T) {
	s := hangBeside(t, 4, 4, 4)
	due, fence := 3*longLoad*int(max(1, s.cores[1].pace.recent[0])), s.last(3).Fence
	lates, removed := s.ends(due+due/2, func(tick int) {
		s.cores[4].SetWaiting(fence, "backward", min(tick, due-20), nil)
	})
	if len(lates) != 1 || removed > 0 {
		t.Errorf("late at %v, removed at %d", lates, removed)
	}
}
