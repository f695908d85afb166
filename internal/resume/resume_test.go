package resume

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func whole(step int) Checkpoint  { return Checkpoint{step, true, true, "state", "second", "first"} }
func spread(step int) Checkpoint { return Checkpoint{step, true, false, "state", "second", "first"} }
func part(step int) Checkpoint   { return Checkpoint{Step: step} }

func TestChoose(t *testing.T) {
	both := []string{"a", "b"}
	settings := []struct {
		name string
		Situation
	}{
		{"alone", Situation{}},
		{"some peers", Situation{Gathering: true, Earlier: both, Present: []Peer{{ID: "a"}, {ID: "new"}}}},
		{"unknown peers", Situation{Gathering: true, Present: []Peer{{ID: "a"}}}},
		{"a silent peer", Situation{Gathering: true, Earlier: both, Present: []Peer{{ID: "a"}, {ID: "b", Silent: true}}}},
		{"a peer's manifest", Situation{Gathering: true, Earlier: both, Present: []Peer{{ID: "a"}, {ID: "b", Sealed: true}}}},
		{"all peers", Situation{Gathering: true, Earlier: both, Present: []Peer{{ID: "a"}, {ID: "b"}}}},
		{"cluster", Situation{Gathering: true, Cluster: true}},
		{"unattended", Situation{Gathering: true, Unattended: true}},
	}
	always := func(a Action) []Action { return slices.Repeat([]Action{a}, len(settings)) }
	for _, c := range []struct {
		name  string
		own   Listing
		found []Condition // of the steps 20 and 10
		want  []Action    // for each of the settings
		step  int
		aside []int
	}{
		{"missing", nil, nil, always(Afresh), 0, nil},
		{"whole", Listing{whole(10), whole(20)}, []Condition{Usable, Damaged}, always(GoOn), 20, nil},
		{"only elsewhere", nil, []Condition{Usable}, always(GoOn), 20, nil},
		{"parts that add up", Listing{part(20)}, []Condition{Usable}, always(GoOn), 20, nil},
		{"newest is partial", Listing{whole(10), part(20)}, []Condition{Incomplete, Usable}, always(GoOn), 10, nil},
		{"newest is damaged", Listing{whole(10), whole(20)}, []Condition{Damaged, Usable}, always(GoOn), 10, []int{20}},
		{"damaged", Listing{whole(20)}, []Condition{Damaged}, always(Refuse), 0, nil},
		{"damaged part", Listing{part(10), part(20)}, []Condition{Damaged, Incomplete}, always(Refuse), 0, nil},
		{"partial", Listing{part(20)}, []Condition{Incomplete},
			[]Action{Refuse, Wait, Wait, Wait, Wait, Afresh, Afresh, Afresh}, 0, nil},
		{"complete once", Listing{spread(20)}, []Condition{Incomplete},
			[]Action{Refuse, Wait, Wait, Wait, Wait, Wait, Refuse, Wait}, 0, nil},
		{"partial, then damaged", Listing{part(10), part(20)}, []Condition{Incomplete, Damaged},
			[]Action{Refuse, Wait, Wait, Wait, Wait, Wait, Refuse, Wait}, 0, nil},
	} {
		for i, s := range settings {
			s.Own, s.Steps = c.own, []int{20, 10}[:len(c.found)]
			got := Choose(s.Situation, func(step int) Condition { return c.found[slices.Index(s.Steps, step)] })
			if want := (Choice{c.want[i], c.step, c.aside}); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %s: %+v, want %+v", c.name, s.name, got, want)
			}
		}
	}
}

func TestNothingCompleteIsGivenUp(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	coin := func() bool { return r.IntN(2) == 0 }
	for range 10_000 {
		s := Situation{Earlier: []string{"a"}, Present: []Peer{{"a", coin(), coin()}}[:r.IntN(2)], Gathering: coin(),
			Cluster: coin(), Unattended: coin()}
		found, usable, precious := map[int]Condition{}, 0, false
		for i := range r.IntN(4) {
			c := Checkpoint{Step: i + 1, Sealed: coin()}
			s.Own, s.Steps, found[c.Step] = append(s.Own, c), slices.Insert(s.Steps, 0, c.Step), Condition(r.IntN(3))
			if precious = precious || c.Sealed || found[c.Step] != Incomplete; found[c.Step] == Usable {
				usable = c.Step
			}
		}
		got := Choose(s, func(step int) Condition { return found[step] })
		if got.Step != usable || precious && got.Action == Afresh ||
			slices.ContainsFunc(got.SetAside, func(step int) bool { return found[step] != Damaged }) {
			t.Fatalf("%+v with %v: %+v", s, found, got)
		}
	}
}

func TestJoiner(t *testing.T) {
	for _, c := range []struct {
		own         Listing
		start       string
		ahead, find int // of a start at step 10
		endangered  bool
	}{
		{nil, "third", 0, -1, false},
		{Listing{whole(10)}, "third", 0, 0, true},
		{Listing{spread(5), whole(11), spread(20)}, "third", 11, 1, true},
		{Listing{spread(20), part(30)}, "third", 0, -1, false},
		{Listing{whole(20)}, "second", 0, 0, false},
		{Listing{whole(20)}, "first", 20, 0, false},
	} {
		ahead, find, endangered := c.own.Ahead(c.start, 10), c.own.Find("state"), c.own.Endangered(c.start)
		if ahead != c.ahead || find != c.find || endangered != c.endangered || c.own.Find("other") >= 0 {
			t.Errorf("%+v: got %d, %d and %v", c, ahead, find, endangered)
		}
	}
}

func TestFolders(t *testing.T) {
	worstFirst := []Folder{
		{},
		{Listing: Listing{whole(90)}, Own: true},
		{Same: true, Own: true},
		{Listing: Listing{part(5)}, Same: true},
		{Listing: Listing{whole(10), part(30)}, Same: true, Copy: true},
		{Listing: Listing{whole(10)}, Same: true},
		{Listing: Listing{whole(10)}, Same: true, Own: true},
		{Listing: Listing{spread(20)}, Same: true},
	}
	for i, f := range worstFirst {
		for j, other := range worstFirst {
			if f.Beats(other) != (i > j) {
				t.Errorf("%+v beats %+v: want %v", f, other, i > j)
			}
		}
	}
	if (Folder{Same: true}).Beats(Folder{}) || (Folder{Own: true}).Beats(Folder{}) {
		t.Error("a folder without checkpoints counts, although it isn't this run's own")
	}
}

func TestLeavesCache(t *testing.T) {
	for _, c := range []struct {
		cache, other Checkpoint
		asked, want  bool
	}{
		{whole(10), part(20), false, true},
		{part(20), whole(20), false, true},
		{whole(20), whole(20), false, false},
		{part(20), whole(10), false, false},
		{whole(10), whole(20), true, false},
	} {
		if LeavesCache(Listing{c.cache}, Listing{c.other}, c.asked) != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
