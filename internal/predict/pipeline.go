package predict

import (
	"cmp"
	"context"
	"slices"

	"shoal/fsdp"
	"shoal/internal/task"
)

// Piped is the prediction for a split by layers.
type Piped struct {
	Rehearsal        // of one peer with the whole model
	Memory    Memory // of the peer that needs most

	Compute, Step float64 // seconds of a step, without the network and with it
	Transfer      float64 // seconds for which the busiest link sends in a step
}

// activationsPacked is the fraction of activations that packing leaves.
const activationsPacked = 0.85

// OnPipeline measures one peer's speed, and simulates the steps of the peers with these views.
func OnPipeline(ctx context.Context, t *task.Task, cfg *Config, views []fsdp.View) (p Piped, err error) {
	one, alone := *cfg, t.EqualViews(1)
	one.Peers = 1
	if p.Rehearsal, err = Rehearse(ctx, t, &one, slices.Repeat(alone, cfg.Here)); err != nil {
		return p, err
	}
	w, err := newWorkload(t, 1, 1)
	if err != nil {
		return p, err
	}
	legs, err := t.Layout().Route(views[0].Owner)
	if err != nil {
		return p, err
	}
	offer := p.offer(cfg)
	_, budget := task.Spend(t, task.Need(t, alone), offer)
	line := pipeline{legs: legs, window: fsdp.Window(t.Run.Mesh.InFlight, len(legs)), w: w, messages: messages(cfg.Peers),
		perWork: (p.Rehearsal.Step - p.Update) / w.step(budget)}
	for r := range views {
		c := t.EngineConfigFor(&views[r])
		rest, need := fsdp.Need(&c)
		_, budget := task.Spend(t, need, offer)
		held := float64(rest) / float64(c.Hyper.StateBytes()+4) / float64(t.Layout().Parameters())
		line.peers = append(line.peers, piper{budget: budget, update: held * p.Update, sums: float64(fsdp.Reduced(&c))})
		part, _ := t.BasePart(views[r])
		m := w.only(legs, func(l fsdp.Leg) bool { return l.Rank == r }, line.window).memory(t, need, offer, part)
		p.Memory = Memory{max(p.Memory.Peak, m.Peak), max(p.Memory.Least, m.Least), max(p.Memory.Base, m.Base),
			max(p.Memory.BaseOffer, m.BaseOffer)}
	}
	p.Compute, _ = line.mean()
	if p.Step, p.Packed = p.Compute, 1; cfg.Link > 0 {
		if t.Run.Wire.Packing != "off" {
			p.Packed = activationsPacked
		}
		line.perByte, line.latency = framing*p.Packed*bitsPerByte/cfg.Link, cfg.Latency.Seconds()
		if line.shared = cfg.Shared; line.shared {
			line.perByte /= float64(cfg.Peers)
		}
		p.Step, p.Transfer = line.mean()
	}
	return p, nil
}

// only returns the workload of some legs, which have at most window microbatches at a time. The first and last stage
// keep their places, but weigh nothing if they are another leg's.
func (w *workload) only(legs []fsdp.Leg, has func(fsdp.Leg) bool, window int) *workload {
	part, last := *w, len(w.stages)-1
	part.stages, part.lowest, part.steps = nil, 0, nil
	for _, leg := range legs {
		for i := leg.First; i < leg.End; i++ {
			switch {
			case has(leg):
				part.stages = append(part.stages, w.stages[i])
			case i == last:
				part.vocab = 0
				fallthrough
			case i == 0:
				part.stages = append(part.stages, task.Stage{})
			}
			if i < w.lowest {
				part.lowest = len(part.stages)
			}
		}
	}
	longest := func(s share) share {
		s = slices.SortedFunc(slices.Values(s), func(a, b microbatch) int { return cmp.Compare(b.rows, a.rows) })
		return s[:min(window, len(s))]
	}
	for _, shares := range w.steps {
		part.steps = append(part.steps, []share{longest(shares[0])})
	}
	part.longest = longest(w.longest)
	return &part
}

// A pipeline simulates the schedule of fsdp/pipeline.go. Times are in seconds.
type pipeline struct {
	w      *workload
	legs   []fsdp.Leg
	peers  []piper
	window int

	perWork, perByte, latency float64
	messages                  int  // that follow each other to commit a step
	shared                    bool // all peers send over the link of rank 0
}

type piper struct {
	budget int64   // for activations
	update float64 // the time of its AdamW
	sums   float64 // bytes that it receives as a backup
}

// A turn is a microbatch that waits at a leg from some time on.
type turn struct {
	at          float64
	number, leg int
	back        bool
}

// mean returns the time of an average step, and the time for which the busiest link sends in it.
func (p *pipeline) mean() (step, transfer float64) {
	for _, shares := range p.w.steps {
		s, t := p.step(shares[0])
		step, transfer = step+s/float64(len(p.w.steps)), transfer+t/float64(len(p.w.steps))
	}
	return step, transfer
}

func (p *pipeline) step(list share) (end, transfer float64) {
	free, sent, sending := make([]float64, len(p.peers)), make([]float64, len(p.peers)), make([]float64, len(p.peers))
	parts := make([]*workload, len(p.legs))
	for i, leg := range p.legs {
		parts[i] = p.w.only(p.legs, func(l fsdp.Leg) bool { return l == leg }, 0)
	}
	var waiting []turn
	started := min(p.window, len(list))
	for number := range started {
		waiting = append(waiting, turn{number: number})
	}
	begins := func(t turn) float64 { return max(t.at, free[p.legs[t.leg].Rank]) }
	urgency := func(t turn) int {
		if t.back {
			return 2*len(p.legs) - t.leg
		}
		return t.leg
	}
	for len(waiting) > 0 {
		t := slices.MinFunc(waiting, func(a, b turn) int {
			return cmp.Or(cmp.Compare(begins(a), begins(b)), urgency(b)-urgency(a), a.number-b.number)
		})
		waiting = slices.DeleteFunc(waiting, func(o turn) bool { return o == t })
		leg, m, last := p.legs[t.leg], list[t.number], t.leg == len(p.legs)-1
		work, _ := parts[t.leg].cost(share{m}, p.peers[leg.Rank].budget/int64(p.window))
		switch { // the last leg goes both ways at once
		case t.back:
			work *= 1 - forwardShare
		case !last && leg.End > p.w.lowest:
			work *= forwardShare
		}
		r, back := leg.Rank, t.back || last
		if free[r] = begins(t) + work*p.perWork; back && leg.First <= p.w.lowest {
			if started++; started <= len(list) {
				waiting = append(waiting, turn{at: free[r] + float64(min(t.leg, 1))*p.latency, number: started - 1})
			}
			continue
		}
		took := 4 * float64(m.rows*p.w.dim) * p.perByte
		link := p.linkOf(r)
		sent[link], sending[link] = max(sent[link], free[r])+took, sending[link]+took
		next := turn{sent[link] + p.latency, t.number, t.leg + 1, back}
		if back {
			next.leg = t.leg - 1
		}
		waiting = append(waiting, next)
	}
	sums, update := make([]float64, len(p.peers)), 0.0
	for r, peer := range p.peers {
		sums[p.linkOf(r)] += peer.sums * p.perByte
		sending[p.linkOf(r)] += peer.sums * p.perByte
		update = max(update, peer.update)
	}
	return slices.Max(free) + slices.Max(sums) + float64(p.messages)*p.latency + update, slices.Max(sending)
}

func (p *pipeline) linkOf(rank int) int {
	if p.shared {
		return 0
	}
	return rank
}

// forwardShare is about the part of a leg's work that is its forward pass: a third, or a half with LoRA.
const forwardShare = 0.4
