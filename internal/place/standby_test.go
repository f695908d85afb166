package place

import (
	"slices"
	"testing"
)

func TestStandBy(t *testing.T) {
	ranges := slices.Repeat([]Range{{Size: 10}}, 60)
	room := func(weight, elements int64) bool { return elements <= weight }
	large, small := Peer{Weight: 1000, Keep: true}, Peer{Weight: 500, Keep: true}
	tab, leaving := Peer{Weight: 500, Keep: true, Browser: true}, Peer{Weight: 1000}
	for _, c := range []struct {
		name       string
		peers      []Peer
		backups    int
		slow, want []int
	}{
		{"two hold all", []Peer{large, large, large}, 1, []int{0}, []int{0}},
		{"one is needed as a backup", []Peer{large, large, large}, 1, []int{2, 1}, []int{1}},
		{"without backups", []Peer{large, large}, 0, []int{1}, []int{1}},
		{"a tab need not back up the only daemon", []Peer{large, tab}, 1, []int{1}, []int{1}},
		{"the only daemon", []Peer{large, tab}, 0, []int{0}, nil},
		{"ddp", []Peer{large, large, tab}, All, []int{1, 2}, []int{2}},
		{"no room", []Peer{small, small, tab, tab}, 1, []int{2, 3}, []int{3}},
		{"somebody leaves", []Peer{large, leaving, large}, 1, []int{2}, nil},
	} {
		m := Want(ranges, StandBy(ranges, c.peers, c.backups, c.slow, room), c.backups, Start(ranges, c.peers, c.backups))
		var got []int
		for _, r := range c.slow {
			if !m.HoldsAny(r) {
				got = append(got, r)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: ranks %v hold nothing, want %v", c.name, got, c.want)
		}
	}
}
