package predict

import (
	"cmp"
	"slices"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/task"
	"shoal/model"
)

// A microbatch is described by its tokens, and by the sum of the squares of its samples' lengths, for attention.
type microbatch struct{ rows, squares int64 }

func (m *microbatch) add(tokens int) {
	m.rows, m.squares = m.rows+int64(tokens), m.squares+int64(tokens)*int64(tokens)
}

// A share is the microbatches that one peer computes in a step.
type share []microbatch

// A workload has the formulas for the arithmetic and the activations of a run's steps. They follow the blocks in
// model/internal/nn and the passes of fsdp. Tests compare them with the engine.
type workload struct {
	steps   [][]share // some of the run's steps, by rank
	longest share     // a share with the longest sample, if none of those steps has it
	heldOut int64     // tokens of the longest held-out sample
	length  int       // tokens of the average sample
	labeled float64   // the fraction of tokens that go through the head

	stages    []task.Stage
	lowest    int // the first stage that has a backward pass
	recompute fsdp.Recompute
	abreast   int64 // microbatches that may be computed at once
	sliced    bool  // the head's gradient is computed in slices

	dim, query, vocab int64
	down              int64 // weights of a block's last product, which is not recomputed
	kept, scratch     int64 // values for each token that a block keeps, and that its backward pass needs besides
}

const (
	dealtSteps = 200    // the most steps that are dealt to see the spread of the chats
	dealtWork  = 20_000 // the most microbatches in those
)

func newWorkload(t *task.Task, peers, cores int) (w *workload, err error) {
	m := t.Run.Model.Resolved()
	dim, hidden := int64(m.Dim), int64(cmp.Or(m.Hidden, 4*m.Dim))
	query, keys, up := dim, dim, hidden
	if m.Llama() {
		query, keys, up = int64(m.Heads*m.HeadDim), int64(m.KVHeads*m.HeadDim), 2*hidden
	}
	w = &workload{dim: dim, query: query, vocab: int64(m.Vocab), down: dim * hidden,
		recompute: fsdp.Recompute(t.Run.Mesh.Recompute),
		kept:      2*query + 2*keys + 2*int64(m.Heads) + dim + up, scratch: max(up, query+2*keys+max(query, dim)) + 2*dim}
	switch m.Type {
	case "qwen3": // its queries and keys have norms
		w.kept += query + keys
	case "gemma3": // and so have the outputs of both halves of a block
		w.kept, w.scratch, w.down = w.kept+query+keys+2*dim, w.scratch+2*dim, 0
	case "granite": // those outputs are scaled
		w.scratch += 2 * dim
	case "phi3": // its fused outputs are rearranged
		w.scratch += max(up, query+2*keys)
	}
	if w.recompute == fsdp.RecomputeNever {
		w.kept += 2*dim + hidden
	}
	w.stages = t.Stages()
	w.lowest = slices.IndexFunc(w.stages, func(s task.Stage) bool { return s.Trained > 0 })
	w.abreast = max(1, min(int64(cores), (8<<20)/w.stages[1].Weights))
	last, train := len(w.stages)-1, t.Run.Train
	if head, ok := t.Model.Stages()[last].Layer.(model.TableLayer); ok && w.stages[last].Trained > w.vocab*dim {
		w.sliced = head.Table(min(train.Microbatch, train.Batch)*m.Context) >= 0
	}
	w.deal(t, peers)
	if _, chats := t.Data.(data.Uneven); chats {
		w.labeled, err = t.Labeled()
	} else { // an image has one label
		w.labeled = float64(t.Data.Spec().Labels) / float64(w.length)
	}
	return w, err
}

// deal deals steps as a run of equal peers does. If all samples are alike, one step stands for all.
func (w *workload) deal(t *task.Task, peers int) {
	m, train, steps := t.Run.Model, t.Run.Train, 1
	if w.length = m.Context; m.Vision() {
		w.length = (m.Image/m.Patch)*(m.Image/m.Patch) + 1
	}
	length, longest := func(int) int { return w.length }, w.length
	if chats, ok := t.Data.(data.Uneven); ok {
		total := 0
		for i := range chats.Len() {
			total += chats.Length(i)
		}
		length, longest, w.length = chats.Length, task.LongestSample(t.Data), total/chats.Len()
		steps = min(max(train.Steps, data.StepsPerEpoch(chats.Len(), train.Batch)), dealtSteps, 1+dealtWork/t.Microbatches())
	}
	c, seen := t.EngineConfig(), 0
	c.Sizes = t.Sizes()
	for step := range steps {
		shares := make([]share, peers)
		for rank, list := range fsdp.Dealt(&c, step, peers) {
			shares[rank] = make(share, len(list))
			for j, samples := range list {
				for _, i := range samples {
					shares[rank][j].add(length(i))
					seen = max(seen, length(i))
				}
			}
		}
		w.steps = append(w.steps, shares)
	}
	if seen < longest {
		w.longest = slices.Clone(slices.MaxFunc(w.steps[0], func(a, b share) int { return len(a) - len(b) }))
		w.longest[0].add(longest - w.length)
	}
	w.heldOut = int64(task.LongestSample(t.Eval))
}

// Attention's time for each pair of tokens and each element of the query, in multiply-adds of a matrix product.
const attentionForward, attentionBackward = 4.0 / 3, 10.0 / 3

// cost returns the multiply-adds of a share, and the bytes of its activations at their peak. budget is
// fsdp.Config.ActivationBudget.
func (w *workload) cost(s share, budget int64) (work float64, peak int64) {
	last := len(w.stages) - 1
	var all, most, again int64 // tokens: in all, in the largest microbatch, and in the largest that is recomputed
	for _, m := range s {
		all, most = all+m.rows, max(most, m.rows)
		head := w.stages[last]
		work += float64(2*head.Weights+head.Trained)*(w.labeled*float64(m.rows)+task.PassTokens) +
			float64(w.stages[0].Trained)*task.PassTokens
	}
	live := all * w.dim
	for i := 1; i < last; i++ {
		for _, m := range s {
			st, rows, pairs := w.stages[i], float64(m.rows+task.PassTokens), float64(w.query*m.squares)
			forward := float64(st.Weights)*rows + attentionForward*pairs
			if work += forward; i < w.lowest {
				continue
			}
			work += float64(st.Weights+st.Trained)*rows + attentionBackward*pairs
			live += m.rows * w.dim
			if with := live + m.rows*w.kept; w.recompute == fsdp.RecomputeNever ||
				w.recompute == fsdp.RecomputeAuto && 4*(with+all*w.dim*int64(last-1-i)) <= budget {
				live = with
			} else {
				work, again = work+forward-float64(w.down)*rows, max(again, m.rows)
			}
		}
	}
	most, again = min(all, most*w.abreast), min(all, again*w.abreast)
	return work, 4 * (live + max(w.head(most), again*w.kept+most*w.scratch))
}

// head returns the values that the head needs for a microbatch. It computes the scores of some rows at a time.
func (w *workload) head(rows int64) int64 {
	if w.sliced {
		return 4*rows*w.dim + rows*w.vocab*33/32 // all scores, and the columns for one slice of the gradient
	}
	return 4*rows*w.dim + min(rows*w.vocab, max(384*w.vocab, 4<<20))
}

// step returns the multiply-adds of the busiest peer in an average step.
func (w *workload) step(budget int64) (mean float64) {
	for _, shares := range w.steps {
		most := 0.0
		for _, s := range shares {
			work, _ := w.cost(s, budget)
			most = max(most, work)
		}
		mean += most / float64(len(w.steps))
	}
	return mean
}

// microbatch returns the multiply-adds of a microbatch in the first step.
func (w *workload) microbatch(budget int64) float64 {
	first := slices.IndexFunc(w.steps[0], func(s share) bool { return len(s) > 0 })
	work, _ := w.cost(w.steps[0][first], budget)
	return work / float64(len(w.steps[0][first]))
}

// activations returns the most bytes of activations that any peer has in any step or evaluation.
func (w *workload) activations(budget int64) int64 {
	_, most := w.cost(w.longest, budget)
	for _, shares := range w.steps {
		for _, s := range shares {
			_, peak := w.cost(s, budget)
			most = max(most, peak)
		}
	}
	return max(most, 4*max(w.heldOut*(w.kept+w.scratch/2), w.head(w.heldOut)))
}
