package predict

import (
	"sort"

	"shoal/internal/task"
)

// Memory is what a peer needs with a given offer, in bytes.
type Memory struct {
	Peak  int64
	Least int64 // the smallest offer that is enough

	Base      int64 // the part of a LoRA base that is in memory between steps
	BaseOffer int64 // the smallest offer with which no step reads the base from disk; 0 without LoRA
}

// Memory returns the memory of the rehearsed peer. rest and need are the results of fsdp.Need.
func (r *Rehearsal) Memory(t *task.Task, rest, need, offer int64) Memory {
	if r.formulas == nil {
		return Memory{Peak: rest + r.Peak, Least: max(need, rest+r.Peak)}
	}
	return r.formulas.memory(t, need, offer, t.Base.Size())
}

// memory applies the formulas. The peak depends on the offer, because a peer uses what is spare to save time. part is
// how much of the base the peer computes with.
func (w *workload) memory(t *task.Task, need, offer, part int64) (m Memory) {
	besideBase := func(offer int64) int64 {
		_, budget := task.Spend(t, need, offer)
		return need + w.activations(budget)
	}
	m.Base, _ = task.Spend(t, need, offer)
	m.Base, m.Peak = min(m.Base, part), besideBase(offer)
	m.Peak += min(m.Base, max(0, offer-m.Peak)) // the base is a mapped file, whose pages give way
	m.Least = leastOffer(func(offer int64) bool { return besideBase(offer) <= offer })
	if t.Base != nil {
		whole := min(part, t.Base.Multiplied())
		m.BaseOffer = leastOffer(func(offer int64) bool {
			base, _ := task.Spend(t, need, offer)
			return base >= whole && besideBase(offer)+whole <= offer
		})
	}
	return m
}

// leastOffer returns the smallest offer that is enough, in whole mebibytes.
func leastOffer(enough func(offer int64) bool) int64 {
	return int64(sort.Search(1<<30, func(n int) bool { return enough(int64(n) << 20) })) << 20
}
