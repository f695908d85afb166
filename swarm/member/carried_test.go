package member

import (
	"slices"
	"testing"
)

// A member that stays mostly carried gives up its vote and half of its share. It gets the share back with its paths.
func TestMostlyCarried(t *testing.T) {
	s := newCluster(t, 4)
	s.decided = never
	s.grow(4)
	s.ticks(5)
	leader := s.cores[s.leader()]
	id := slices.Max(leader.Voters())
	held := func() int64 { return leader.st.have.Held(leader.st.ranges, 4)[leader.st.rank(id)] }
	carry := func(mostly bool, ticks int) {
		for range ticks {
			s.cores[id].SetCarried(mostly)
			s.tick()
		}
	}
	before := held()
	carry(false, 1)
	if carry(true, steady/2); !slices.Contains(leader.Voters(), id) || held() != before {
		t.Errorf("a short time is enough: voters %v, it holds %d of %d", leader.Voters(), held(), before)
	}
	if carry(true, 2*steady); slices.Contains(leader.Voters(), id) || len(leader.Voters()) != 3 || 4*held() > 3*before {
		t.Errorf("carried: voters %v, it holds %d of %d", leader.Voters(), held(), before)
	}
	if carry(false, 2*steady); 4*held() <= 3*before {
		t.Errorf("direct again: it holds %d of %d", held(), before)
	}
}
