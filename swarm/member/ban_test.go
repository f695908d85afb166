package member

import (
	"slices"
	"strings"
	"testing"

	"shoal/swarm/wire"
)

// training returns a cluster of n daemons in the middle of a run.
func training(t *testing.T, n, backups int) *cluster {
	s := newCluster(t, n)
	s.decided, s.backups = never, backups
	s.grow(n)
	s.ticks(10)
	return s
}

// banned checks that witness sees the run continue with exactly the bans in want.
func (s *cluster) banned(witness uint64, want ...uint64) {
	s.t.Helper()
	step := s.step(witness)
	s.until(30, "it goes on", func() bool { return s.step(witness) > step+3 })
	var got []uint64
	for _, b := range s.cores[witness].Bans() {
		got = append(got, b.ID)
	}
	if !slices.Equal(got, want) || len(s.inView(witness)) != s.peers-len(want) {
		s.t.Errorf("%v are banned, want %v; the view has %v", got, want, s.inView(witness))
	}
}

// blaming makes every decision blame a member while it is in the view.
func (s *cluster) blaming(id uint64) {
	s.decided = func(d Decision) Decision {
		if rank := s.cores[s.leader()].st.rank(id); rank >= 0 {
			d.Blame = &Blame{Ranks: []int{rank}, What: "erred"}
		}
		return d
	}
}

func TestBanLasts(t *testing.T) {
	s := training(t, 5, 1)
	s.blaming(5)
	s.banned(2, 5)
	s.ticks(10)
	s.kill(1)
	s.ticks(30)
	again := daemon(5)
	again.ID = 6
	if refused, _ := s.cores[s.leader()].Admit(again); !strings.Contains(refused, "is banned: it erred") {
		t.Fatalf("the next leader says %q", refused)
	}
	s.cores[4].Readmit(again.Peer)
	s.ticks(2)
	s.person = func(uint64) Member { return again }
	s.admit(6)
	s.until(20, "it is back", func() bool { return slices.Contains(s.inView(2), 6) })
}

func TestLeaderAtFault(t *testing.T) {
	for _, n := range []int{2, 3, 5} {
		s := training(t, n, 1)
		s.blaming(1)
		if s.banned(2, 1); s.stopped(1) == nil || !s.stopped(1).Banned {
			t.Errorf("of %d: it ends with %+v", n, s.stopped(1))
		}
	}
}

func TestLastHolderAtFault(t *testing.T) {
	s := training(t, 3, 0)
	s.blaming(3)
	s.ticks(5)
	if e := s.stopped(2); e == nil || !strings.Contains(e.Reason, "it erred; nobody else holds") {
		t.Errorf("the run ends with %+v", e)
	}
}

func TestCharges(t *testing.T) {
	type by = map[uint64]uint64 // who accuses whom in an attempt
	for name, c := range map[string]struct {
		attempts []by
		want     []uint64
	}{
		"by two":            {[]by{{2: 4, 3: 4}}, []uint64{4}},
		"by two, and back":  {[]by{{2: 4, 3: 4, 4: 2}}, []uint64{4}},
		"of the leader":     {[]by{{2: 1, 3: 1}}, []uint64{1}},
		"by one, twice":     {[]by{{3: 4}, {3: 4}}, nil},
		"by one, each time": {[]by{{3: 4}, {3: 4}, {3: 4}}, []uint64{4}},
		"of two":            {[]by{{3: 4}, {3: 1}}, []uint64{3}},
	} {
		t.Run(name, func(t *testing.T) {
			s := training(t, 4, 1)
			s.train = false
			s.ticks(3)
			for _, charges := range c.attempts {
				fence := s.cores[2].Fence()
				for receiver, sender := range charges {
					s.cores[receiver].Accuse(fence, sender, "too short")
				}
				s.until(10, "the attempt ends", func() bool { return s.cores[2].Fence() > fence })
			}
			s.begin()
			s.banned(2, c.want...)
		})
	}
}

func TestGoneIsAHint(t *testing.T) {
	s := training(t, 5, 1)
	tell := func(from uint64) {
		s.post(&Message{Kind: wire.ControlGone, From: from, To: 5, Index: 1 << 30})
		s.pump()
	}
	tell(2)
	tell(3)
	s.banned(5)
	for _, from := range []uint64{4, 3, 2} {
		if s.stopped(5) != nil {
			t.Fatal("it stopped before a majority of the voters told it to")
		}
		tell(from)
	}
	if e := s.stopped(5); e == nil || !e.Gone {
		t.Errorf("it ignored three of four voters: %+v", e)
	}
}
