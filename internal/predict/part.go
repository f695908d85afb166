package predict

import (
	"cmp"
	"context"
	"slices"

	"shoal/fsdp"
	"shoal/internal/base"
	"shoal/internal/data"
	"shoal/internal/task"
	"shoal/internal/work"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/runfile"
)

// Open opens a task for planning. It neither reads nor needs the parent's weights. A run that has a parent but names no
// data gets made-up samples that fill the context.
func Open(ctx context.Context, run runfile.Run, in task.Inputs) (*task.Task, error) {
	if in.DataOnly = true; run.Model.From != "" && run.Data.Files() && run.Data.Path == "" && in.Files == "" {
		m, err := task.BuildModel(run.Model)
		if err != nil {
			return nil, err
		}
		in.Data = madeUp{m.Sample(), run.Train.Batch, run.Model.Vocab}
	}
	return task.New(ctx, run, in)
}

// StepsPerPass returns the number of steps in one pass over the data, or 0 if the run names none.
func StepsPerPass(t *task.Task) int {
	if _, ok := t.Data.(madeUp); ok {
		return 0
	}
	return data.StepsPerEpoch(t.Data.Len(), t.Run.Train.Batch)
}

// A rehearsal stays within these limits, so that a plan takes seconds on a small machine.
const (
	mostBytes = 2 << 30 // for all peers on this machine
	mostWork  = 15e9    // multiply-adds of a microbatch, for each core
	leastRows = 128     // tokens to which a microbatch may be cut; with fewer, matrix products are slower
	partWidth = 1024    // the widest block; with LoRA twice that, because its weights have no state
)

func (cfg *Config) room() int64 { return min(task.SpareMemory(cfg.Here), mostBytes/int64(cfg.Here)) }

// whole reports whether the task itself can be rehearsed. No step of chats stands for the others, and a base would
// have to be converted first.
func (w *workload) whole(t *task.Task, cfg *Config, need, budget int64) bool {
	_, chats := t.Data.(data.Uneven)
	return !chats && t.Base == nil && need+w.activations(budget) <= cfg.room() &&
		w.microbatch(budget) <= mostWork*float64(cfg.Cores)
}

// part returns a task that is rehearsed in t's place: some blocks, a slice of the head, and made-up weights and
// samples. Its steps have as many microbatches as t's.
func (w *workload) part(ctx context.Context, t *task.Task, cfg *Config) (*task.Task, error) {
	width := partWidth
	if t.Base != nil {
		width *= 2
	}
	for ; ; width /= 2 {
		run := w.shrink(t, width, cfg.Cores)
		m, err := task.BuildTrained(run)
		if err != nil {
			return nil, err
		}
		p := &task.Task{Run: run, Model: m, Data: madeUp{m.Sample(), run.Train.Batch, run.Model.Vocab}}
		if t.Base != nil {
			p.Base = base.New(m, base.Form(run.LoRA.Base))
		}
		if need := task.Need(p, p.EqualViews(cfg.Peers)); 2*need+p.Base.Size() > cfg.room() && width > 64 {
			continue
		}
		if p.Base != nil {
			err = loadMadeUp(ctx, p.Base)
		}
		return p, err
	}
}

// shrink returns t's run with about as many weights in its blocks as one block of this width has.
func (w *workload) shrink(t *task.Task, width, cores int) runfile.Run {
	run, full := t.Run, t.Run.Model.Resolved()
	m, weights := full, 16*width*width
	if int(max(w.dim, w.query)) > width {
		head := min(cmp.Or(m.HeadDim, m.Dim/m.Heads), 128, width)
		m.Heads = width / head
		if m.Dim = m.Heads * head; m.Llama() {
			m.KVHeads, m.HeadDim = m.Heads, head
			m.RopeScaling, m.RopeShare = "none", 0 // they may not suit this head, and cost no time
		}
	}
	m.Hidden = min(m.Hidden, 4*width)
	block := func(m runfile.Model) int { return m.Dim * (4*m.Dim + 3*cmp.Or(m.Hidden, 3*m.Dim)) } // roughly
	m.Depth = max(1, min(m.Depth, weights/block(m)))
	kept := float64(m.Depth*block(m)) / float64(full.Depth*block(full))
	slice := func(rows int) int { // keeps the head's share of the work
		return min(rows, weights/m.Dim, max(256, int(kept*float64(rows)*float64(full.Dim)/float64(m.Dim))))
	}
	m.Vocab, m.Classes = slice(m.Vocab), slice(m.Classes)

	length := w.length
	rows := max(leastRows, int(mostWork*float64(cores)/float64(3*(m.Depth*block(m)+m.Vocab*m.Dim))))
	rows = min(rows, 4*width) // so that the activations shrink with the width too
	if m.Language() {
		length = min(length, rows, 4*leastRows) // attention is left to the formula
		m.Context, m.Positions = length, length
	}
	run.Train.Microbatch = max(1, min(run.Train.Microbatch, len(t.Order(0)), rows/length))
	run.Train.Batch = run.Train.Microbatch * t.Microbatches()
	run.Model, run.LoRA.Blocks = m, 0
	if !t.EngineConfig().KeepGathered { // auto would decide otherwise for a small model
		run.Mesh.Reshard = "true"
	}
	return run
}

// scale turns the rehearsal of a part into that of the whole task. Microbatches take time in proportion to their
// arithmetic, and the rest of a step in proportion to the parameters.
func (r *Rehearsal) scale(t, part *task.Task, work, partWork float64) {
	larger := float64(t.Layout().Parameters()) / float64(part.Layout().Parameters())
	r.Update *= larger
	r.Step = max(r.Update, larger*(r.Step-float64(r.Share)*r.microbatch)) + r.microbatch*work/partWork
}

// loadMadeUp fills a base with random weights.
func loadMadeUp(ctx context.Context, s *base.Store) error {
	ctx = work.With(ctx, func(string, int64, int64) {}) // the user's model is not being loaded
	return s.Convert(ctx, func(name string, first int, dst []float32) error {
		ref.FillUniform(dst, ref.Hash64(1, name), first, 0.05)
		return nil
	}, base.Options{Room: s.Size()})
}

// madeUp is a data set of n full samples.
type madeUp struct {
	spec     model.Spec
	n, vocab int
}

var _ fsdp.Dataset = madeUp{}

func (d madeUp) Len() int         { return d.n }
func (d madeUp) Spec() model.Spec { return d.spec }

func (d madeUp) Read(indices []int, b *model.Batch) error {
	n := len(indices)
	ids := func(list []int32, n, step int) []int32 {
		list = slices.Grow(list[:0], n)
		for i := range n {
			list = append(list, int32((indices[0]+i*step)%max(1, d.vocab)))
		}
		return list
	}
	b.N, b.Lengths, b.Floats = n, nil, make([]float32, n*d.spec.Floats)
	b.Tokens, b.Labels = ids(b.Tokens, n*d.spec.Tokens, 7), ids(b.Labels, n*d.spec.Labels, 11)
	ref.FillUniform(b.Floats, uint64(indices[0]), 0, 1)
	return nil
}
