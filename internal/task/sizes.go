package task

import (
	"cmp"
	"slices"
	"sync"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/model"
	"shoal/runfile"
)

// PassTokens is what a microbatch costs however short it is, in tokens: each product reads all of its weights.
const PassTokens = 24

// Sizes returns how much computing the microbatches take. It is zero unless the samples differ in length. Every peer
// gets the same numbers, because all have the lengths, even those that fetch the samples, and all use integers.
func (t *Task) Sizes() fsdp.Sizes {
	train, ok := t.Data.(data.Uneven)
	if !ok || t.network == nil {
		return fsdp.Sizes{}
	}
	s := newSizer(t.Run, parameters(t.network), train)
	sizes := fsdp.Sizes{Step: func(step int) []int64 { return s.sizes(train, t.Order(step)) }}
	if held, ok := t.Eval.(data.Uneven); ok {
		sizes.Eval = sync.OnceValue(func() []int64 {
			all := make([]int, held.Len())
			for i := range all {
				all[i] = i
			}
			return s.sizes(held, all)
		})
	}
	return sizes
}

// A sizer estimates the work in microbatches of a language model. It counts in tokens without their attention.
type sizer struct {
	microbatch int
	even       int64 // the length at which attention costs as much as all the rest
	mean       int64 // the work in an average microbatch
}

func parameters(m model.Model) (n int64) {
	for _, u := range m.Units() {
		for _, p := range u.Params {
			n += int64(p.Len())
		}
	}
	return n
}

// newSizer returns a sizer for which the average microbatch of train has fsdp.MeanSize. parameters are those of the
// network, without adapters.
func newSizer(run runfile.Run, parameters int64, train data.Uneven) sizer {
	// A token takes one multiply-add for each parameter. In a sample of n tokens, attention adds n for each element of
	// each block's query. Those take about twice as long, because the backward pass computes the scores again.
	m := run.Model
	query := int64(cmp.Or(m.Heads*m.HeadDim, m.Dim))
	s := sizer{microbatch: run.Train.Microbatch, even: max(1, parameters/(2*query*int64(m.Depth)))}
	var total int64
	for i := range train.Len() {
		total += s.sample(train.Length(i))
	}
	s.mean = PassTokens + total/int64(train.Len())*int64(s.microbatch)
	return s
}

func (s sizer) sample(tokens int) int64 { return int64(tokens) + int64(tokens)*int64(tokens)/s.even }

// sizes cuts a list of samples into microbatches, and returns their sizes.
func (s sizer) sizes(set data.Uneven, samples []int) (sizes []int64) {
	for part := range slices.Chunk(samples, s.microbatch) {
		work := int64(PassTokens)
		for _, i := range part {
			work += s.sample(set.Length(i))
		}
		sizes = append(sizes, max(1, work*fsdp.MeanSize/s.mean))
	}
	return sizes
}
