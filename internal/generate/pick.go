package generate

import (
	"cmp"
	"math"
	"slices"

	"shoal/kernel/ref"
)

// draw returns the random number in [0, 1) that chooses the i-th token.
func (o Options) draw(i int) float64 {
	return float64(ref.Counter(ref.Hash64(o.Seed, "sample"), uint64(i))>>11) / (1 << 53)
}

// pick chooses a token by its score; u is uniform in [0, 1).
func (o Options) pick(scores []float32, u float64) int32 {
	if o.Vocab > 0 {
		scores = scores[:min(o.Vocab, len(scores))]
	}
	if o.Temperature == 0 {
		return int32(slices.Index(scores, slices.Max(scores)))
	}
	order := rank(scores)
	if o.TopK > 0 {
		order = order[:min(o.TopK, len(order))]
	}
	weights, sum := make([]float64, len(order)), 0.0
	for i, id := range order {
		weights[i] = math.Exp(float64(scores[id]-scores[order[0]]) / o.Temperature)
		sum += weights[i]
	}
	if o.TopP > 0 {
		weights, sum = nucleus(weights, o.TopP*sum)
	}
	for i, w := range weights {
		if u -= w / sum; u < 0 {
			return order[i]
		}
	}
	return order[len(weights)-1]
}

// rank returns the ids from the highest score to the lowest. In a tie, the lower id comes first.
func rank(scores []float32) []int32 {
	order := make([]int32, len(scores))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortFunc(order, func(a, b int32) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), cmp.Compare(a, b)) })
	return order
}

// nucleus returns the shortest prefix of weights that sums to `least` or more, along with its sum (Holtzman et al.
// 2020, arXiv 1904.09751).
func nucleus(weights []float64, least float64) ([]float64, float64) {
	sum := 0.0
	for i, w := range weights {
		if sum += w; sum >= least {
			return weights[:i+1], sum
		}
	}
	return weights, sum
}
