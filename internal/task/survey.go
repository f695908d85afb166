package task

import (
	"cmp"
	"slices"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/runfile"
)

// A Survey is what Choose has found out about a run's data.
type Survey struct {
	Samples, HeldOut int // HeldOut may exceed data.eval

	parameters int64       // of the network, without adapters
	lengths    data.Uneven // nil if all samples are alike
}

const (
	busyEnough = 0.9 // the share of a step in which the average peer should compute
	maxShare   = 8   // microbatches for each peer; it keeps the activations of all of them at once
	// PipeShare is the fewest microbatches for each peer of a pipeline. With fewer, it is mostly starting or ending.
	PipeShare = 4

	sampleSteps = 200 // steps that are dealt to predict a run
)

// fitToPeers raises the default batch until it keeps the peers busy, and the default steps to one pass over the data.
// The batch stays small enough for that pass to have the usual number of steps. If the peers have a link to wait for,
// it is as large as that allows, because each step pays for the link once.
func (s *Survey) fitToPeers(d *runfile.Draft, peers int, link bool) {
	run, err := d.Run()
	if err != nil {
		return
	}
	t := &run.Train
	if !d.Has("train.batch") && !t.InRounds() {
		best, most := t.Batch, s.busy(run, peers)
		for share, least := 1, t.Batch; share <= maxShare && most < busyEnough; share++ {
			t.Batch = share * peers * t.Microbatch
			if t.Batch <= least || t.Batch > s.Samples/tuningSteps(s.Samples) {
				continue
			}
			if busy := s.busy(run, peers); busy > most {
				best, most = t.Batch, busy
			}
		}
		if each := peers * t.Microbatch; link && peers > 1 {
			share := min(maxShare, s.Samples/tuningSteps(s.Samples)/each)
			best = max(best, min(max(share*each, PipeShare*peers), s.Samples))
		}
		t.Batch = best
		d.Default("train.batch", best)
	}
	d.Default("train.steps", max(tuningSteps(s.Samples), data.StepsPerEpoch(s.Samples, t.Batch)))
}

// busy returns the share of a step in which the average peer computes.
func (s *Survey) busy(run runfile.Run, peers int) float64 {
	all, busiest := s.work(run, peers)
	return all / busiest / float64(peers)
}

// work deals a run's first steps to equal peers. It returns the work in an average step, and the part of it that the
// busiest peer has. The unit is that of a sizer.
func (s *Survey) work(run runfile.Run, peers int) (all, busiest float64) {
	set := s.lengths
	if m := run.Model; m.Vision() {
		set = alike((m.Image/m.Patch)*(m.Image/m.Patch) + 1)
	} else if set == nil {
		set = alike(m.Context)
	}
	sizer := newSizer(run, s.parameters, set)
	for step := range sampleSteps {
		_, order := data.Batch(run.Train.Seed, s.Samples, run.Train.Batch, step)
		loads := fsdp.Loads(step, sizer.sizes(set, order), make([]int64, peers))
		for _, load := range loads {
			all += float64(load)
		}
		busiest += float64(slices.Max(loads))
	}
	unit := float64(sizer.mean) / fsdp.MeanSize / sampleSteps
	return all * unit, busiest * unit
}

// alike is a data set whose samples all have this length, so that one stands for all.
type alike int

func (a alike) Len() int       { return 1 }
func (a alike) Length(int) int { return int(a) }

// StepFLOPs returns the floating-point operations of the busiest of some equal peers, in an average step of a run.
func (s *Survey) StepFLOPs(run runfile.Run, peers int) float64 {
	products := 3.0 // for each weight: the output, and the gradients of the input and of the weight
	if l, depth := run.LoRA, run.Model.Depth; l.On() {
		// The weights have no gradients, and the inputs only in the blocks with adapters.
		products = 1 + float64(cmp.Or(l.Blocks, depth))/float64(depth)
	}
	_, tokens := s.work(run, peers)
	return 2 * products * float64(s.parameters) * tokens
}
