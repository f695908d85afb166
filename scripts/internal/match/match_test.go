package match

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"shoal/internal/median"
)

// Ratios are taken per round, so a round in which all sides are slow changes nothing. The fastest opponent is chosen by
// its median.
func TestRatio(t *testing.T) {
	m := &Match{Ours: &Side{Seconds: []float64{1, 10, 2}}, Theirs: []*Side{
		{Name: "slow", Seconds: []float64{4, 4, 4}},
		{Name: "fast", Seconds: []float64{2, 20, 3}},
	}}
	if best := m.Fastest(); best.Name != "fast" || m.Side("fast") != best || m.Ratio(best) != 2 {
		t.Errorf("the fastest is %s, ratio %v", best.Name, m.Ratio(best))
	}
	if r := m.Ratio(m.Side("slow")); r != 2 { // the median of 4, 0.4 and 2
		t.Errorf("ratio to the slow one: %v", r)
	}
	if r := m.Ratio(m.Side("nobody")); !math.IsNaN(r) {
		t.Errorf("ratio to nobody: %v", r)
	}
	if x := median.Of([]float64{4, 1, 3, 2}); x != 2.5 {
		t.Errorf("median %v", x)
	}
}

// Each side gets one turn per round, and the order reverses after each round.
func TestRound(t *testing.T) {
	var order []string
	made := func(name string, x float64) *Side {
		return &Side{Name: name, Turn: func(d time.Duration) (float64, error) {
			order = append(order, name)
			return x * d.Seconds(), nil
		}}
	}
	m := &Match{Name: "GELU", Shape: "4", Ours: made("a", 1), Theirs: []*Side{made("b", 2), made("c", 3)}}
	for range 2 {
		if err := m.Round(time.Second); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"a", "b", "c", "c", "b", "a"}; !slices.Equal(order, want) {
		t.Errorf("order %v, want %v", order, want)
	}
	if want := []float64{3, 3}; !slices.Equal(m.Theirs[1].Seconds, want) {
		t.Errorf("times %v, want %v", m.Theirs[1].Seconds, want)
	}
	broken := errors.New("broken")
	m.Theirs[0].Turn = func(time.Duration) (float64, error) { return 0, broken }
	if err := m.Round(time.Second); !errors.Is(err, broken) || err.Error() != "GELU 4, b: broken" {
		t.Errorf("error %v", err)
	}
}
