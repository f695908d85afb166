package session

import (
	"math/rand/v2"
	"testing"

	"shoal/internal/mirror"
)

// Two starts never both move, even if one gains closeSteps on the other between their two comparisons. If both train
// and they aren't that close, the one that is behind moves.
func TestOnlyOneStartMoves(t *testing.T) {
	rng := rand.New(rand.NewPCG(56, 1))
	for range 10_000 {
		var both [2]mirror.Standing
		for i := range both {
			state := rng.IntN(6)
			both[i] = mirror.Standing{Start: string(rune('a' + i)), Step: rng.IntN(10), Stuck: state == 0,
				Gathering: state == 1, Unsure: rng.IntN(6) == 0}
		}
		first := rng.IntN(2)
		a, b := both[first], both[1-first]
		laterA, laterB := a, b
		laterA.Step += rng.IntN(closeSteps + 1)
		laterB.Step += rng.IntN(closeSteps + 1)
		if behind(a, b) && behind(laterB, laterA) {
			t.Fatalf("%+v moves to %+v, and then %+v to %+v", a, b, laterB, laterA)
		}
		trains := !a.Stuck && !a.Unsure && !b.Stuck && !b.Unsure
		if trains && b.Step > a.Step+closeSteps && !behind(a, b) || trains && b.Step < a.Step && behind(a, b) {
			t.Fatalf("%+v and %+v: moves is %v", a, b, behind(a, b))
		}
	}
}
