package models

import (
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	steps := func(wall, cpu float64, gib int64) side { // the first step and one more are slow
		return side{Memory: gib << 30,
			Clocks: []clock{{50, 50}, {50 + wall, 50 + cpu}, {50 + 2*wall, 50 + 2*cpu}, {200, 200}}}
	}
	for want, ours := range map[string]side{
		"| m | 10.0 | 15.0 | 8.0 | 14.0 | 1.50 | 3.00 | 4.00 | met |": steps(10, 8, 3),
		"| 1.15 | 3.00 | 4.00 | **missed** |":                         steps(13, 8, 3),
		"| 1.17 | 3.00 | 4.00 | **missed** |":                         steps(10, 12, 3),
		"| 1.50 | 5.00 | 4.00 | **missed** |":                         steps(10, 8, 5),
	} {
		rows := []row{{trial: trial{name: "m", target: 1.2, memory: 1}, ours: ours, theirs: steps(15, 14, 4)}}
		got, err := string(table(rows)), check(rows)
		if !strings.Contains(got, want) || (err != nil) != strings.Contains(want, "missed") {
			t.Errorf("want %s, got %v and%s", want, err, got)
		}
	}
	large := []row{{trial{name: "m", target: 1.2, memory: 1, large: true}, steps(10, 8, 3), steps(15, 14, 4),
		steps(8, 8, 3), steps(5, 5, 3)}}
	if got := string(table(large)); !strings.Contains(got, "1.25 times as fast on two cores, and 2.00") ||
		check(large) == nil {
		t.Errorf("two cores are too slow, but got %v and%s", check(large), got)
	}
}
