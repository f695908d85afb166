// Package match times the same work in this process and in a PyTorch process. The sides take turns, so background load
// affects both equally.
package match

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"shoal/internal/median"
)

// Side is one contender in a match.
type Side struct {
	Name    string
	Turn    func(time.Duration) (seconds float64, err error) // runs for about the given time; returns seconds per call
	Seconds []float64                                        // by round
}

// Match is work that several sides do in turn.
type Match struct {
	Name, Shape string
	Ours        *Side
	Theirs      []*Side
}

// Kept names a variant that does less work than Shoal, because it saves values from the forward pass that Shoal
// recomputes. Fastest ignores it.
const Kept = "weights kept"

// Contains reports whether the match's name and shape contain text.
func (m *Match) Contains(text string) bool { return strings.Contains(m.Name+" "+m.Shape, text) }

// settle is the pause after a turn that lets spinning threads give up their cores.
const settle = 20 * time.Millisecond

// Round gives every side one turn. The order reverses after each round, so that no side always benefits from a warm
// core or cache.
func (m *Match) Round(slice time.Duration) error {
	order := append([]*Side{m.Ours}, m.Theirs...)
	if len(m.Ours.Seconds)%2 == 1 {
		slices.Reverse(order)
	}
	for _, s := range order {
		x, err := s.Turn(slice)
		if err != nil {
			return fmt.Errorf("%s %s, %s: %w", m.Name, m.Shape, s.Name, err)
		}
		s.Seconds = append(s.Seconds, x)
		time.Sleep(settle)
	}
	return nil
}

// Fastest returns the opponent with the lowest median time, or nil if there is none.
func (m *Match) Fastest() *Side {
	var best *Side
	for _, s := range m.Theirs {
		if s.Name == Kept {
			continue
		}
		if best == nil || median.Of(s.Seconds) < median.Of(best.Seconds) {
			best = s
		}
	}
	return best
}

// Side returns the opponent with this name, or nil.
func (m *Match) Side(name string) *Side {
	if i := slices.IndexFunc(m.Theirs, func(s *Side) bool { return s.Name == name }); i >= 0 {
		return m.Theirs[i]
	}
	return nil
}

// Ratio returns Shoal's median speedup over s, or NaN if s is nil.
func (m *Match) Ratio(s *Side) float64 {
	if s == nil {
		return math.NaN()
	}
	ratios := make([]float64, len(s.Seconds))
	for i := range ratios {
		ratios[i] = s.Seconds[i] / m.Ours.Seconds[i]
	}
	return median.Of(ratios)
}
