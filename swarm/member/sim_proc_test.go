package member

import (
	"fmt"

	"shoal/swarm/wire"
)

// proc is a simulated process: a Core, an engine, and the faults injected into it.
type proc struct {
	w     *world
	id    uint64
	self  Member
	core  *Core
	en    *engine
	ticks int

	over    bool // the process has ended
	endedAt int64
	silent  bool     // it ended without a reset: its machine is gone
	stopped bool     // SIGSTOP
	missed  int      // ticks while stopped
	inbox   []func() // deliveries that arrived while it was stopped
	slow    int      // extra ticks that computing takes
	disk    bool     // it has the folder with the checkpoints
	trouble int64    // last moment at which it may have looked dead or late
	leaving bool
	out     wayOut
	called  int // tick at which the log last called for a checkpoint

	reset  map[uint64]bool // members whose death it has noticed
	stuck  string
	voters string // the voters last written to the trace
	gone   string // why it is out
	seen   uint64 // entries of the log compared
}

// runs reports whether the process is alive and not stopped.
func (p *proc) runs() bool { return !p.over && !p.stopped }

// healthy reports whether all processes have been running and connected for a while, so that none can miss the end.
func (w *world) healthy() bool {
	for _, p := range w.procs {
		if p.stopped && !p.over {
			return false
		}
	}
	return len(w.cut) == 0 && w.now-w.hurt > w.patience()/2
}

// troubled reports whether the others have good reason to consider p dead or late.
func (p *proc) troubled() bool {
	if !p.runs() || p.leaving || p.slow > 0 {
		return true
	}
	for ids := range p.w.cut {
		if ids[0] == p.id || ids[1] == p.id {
			return true
		}
	}
	return p.trouble > 0 && p.w.now-p.trouble < p.w.patience()
}

// delay returns how many ticks computing takes.
func (p *proc) delay() int { return p.w.rng.IntN(3) + p.slow }

// receive runs a delivery now, or when the process resumes.
func (p *proc) receive(what func()) {
	switch {
	case p.over:
	case p.stopped:
		p.inbox = append(p.inbox, what)
	default:
		what()
		p.collect()
	}
}

// clock runs one tick and schedules the next.
func (p *proc) clock() {
	if p.over {
		return
	}
	p.w.at(perTick, p.clock)
	if p.stopped {
		p.missed++
		return
	}
	p.tick()
}

func (p *proc) tick() {
	p.ticks++
	p.notice()
	if p.stuck != "" {
		p.hello()
	}
	if p.w.setup.spread {
		p.readable()
	}
	if a := p.en.att; a != nil && !p.en.done {
		p.core.SetWaiting(a.fence, p.en.phase(), 0, p.en.blockers())
	}
	p.core.Tick()
	p.collect()
	if p.headOut(); p.over {
		return
	}
	p.en.progress()
	p.collect()
	if p.core.Left() || p.core.Finished() && p.w.healthy() {
		p.end("goes")
	}
}

// notice tells the Core which processes have ended: their links are reset and a new one is refused.
func (p *proc) notice() {
	for _, m := range p.core.Members() {
		o := p.w.procs[m.ID]
		ended := o != nil && o.over && !o.silent && p.w.now > o.endedAt+resets || p.w.abandoned[m.ID]
		if m.ID != p.id && ended && !p.reset[m.ID] && !(o != nil && p.w.cut[pair(p.id, o.id)]) {
			p.reset[m.ID] = true
			p.core.LinkDead(m.ID)
			p.collect()
		}
	}
}

// hello simulates a handshake with a peer that has restarted. If the new process knows that p was removed, it says so.
func (p *proc) hello() {
	for _, m := range p.core.Members() {
		for _, id := range p.w.ids {
			o := p.w.procs[id]
			if o.self.Peer == m.Peer && o.id != m.ID && o.runs() && p.w.reaches(o, p) && o.core.Removed(p.id) {
				p.core.Step(&Message{Kind: wire.ControlGone, From: m.ID, To: p.id, Index: o.core.Applied(),
					Reason: "it was taken out"})
				p.collect()
				return
			}
		}
	}
}

// collect handles the Core's output and then checks the invariants.
func (p *proc) collect() {
	for !p.over {
		out := p.core.Take()
		if len(out.Messages) == 0 && len(out.Events) == 0 {
			break
		}
		p.w.compareLog(p)
		for _, m := range out.Messages {
			p.w.post(m)
		}
		for _, e := range out.Events {
			p.handle(e)
		}
	}
	if v := fmt.Sprint(p.core.conf.GetVoters(), p.core.conf.GetVotersOutgoing()); v != p.voters {
		p.voters = v
		if p.core.isLeader() {
			p.w.tell("voters %s", v)
		}
		p.w.note("%d has voters %s", p.id, v)
	}
	p.w.check(p)
}

func (p *proc) handle(e Event) {
	switch e := e.(type) {
	case Admitted:
		p.w.answered(e.ID, e.Snapshot, "")
	case Refused:
		p.w.answered(e.ID, nil, e.Reason)
	case Ended:
		p.w.entry(p, e.Entry)
		p.en.ended(e.Entry)
		if p.readable(); e.Entry.Kind == EntryCommit && unpack[outcome](e.Entry.Payload).Save {
			p.called = p.ticks
		}
	case Stuck:
		if e.Reason == "" {
			p.w.tell("%d is no longer stuck", p.id)
		} else {
			p.w.tell("%d is stuck: %s", p.id, e.Reason)
		}
		p.stuck = e.Reason
	case Stopped:
		p.w.tell("%d: %s (gone %v)", p.id, e.Reason, e.Gone)
		p.gone = e.Reason
		p.w.stopped(p, e)
	}
}

// end ends the process.
func (p *proc) end(how string) {
	if p.over {
		return
	}
	p.over, p.endedAt = true, p.w.now
	p.w.tell("%d %s", p.id, how)
}

// reads reports whether p can read the checkpoint before a step. Unless setup.disks is set, p lacks one checkpoint in
// four.
func (p *proc) reads(step int64) bool {
	if p.w.setup.spread {
		return p.self.Offer.Kind == "daemon" && p.w.together(int(step))
	}
	return p.disk && (p.w.setup.disks || mix(p.w.toy.seed, 13, p.id, uint64(step))%4 > 0)
}

// readable tells the Core the newest checkpoint that p can read.
func (p *proc) readable() {
	name := ""
	for _, s := range p.core.st.Saved {
		if p.reads(int64(s.Step)) && (p.stuck != "" || !p.w.setup.spread) { // only then does it ask the others
			name = s.Name
		}
	}
	p.core.SetSaved(name)
}

// halt simulates SIGSTOP, and resume SIGCONT. resume delivers the waiting input before the next tick
// (docs/internals/protocol.md, rule 14).
func (p *proc) halt() {
	if p.runs() {
		p.w.note("%d is stopped", p.id)
		p.stopped, p.missed = true, 0
	}
}

func (p *proc) resume() {
	if p.over || !p.stopped {
		return
	}
	p.w.note("%d goes on after %d ticks", p.id, p.missed)
	p.stopped = false
	p.trouble, p.w.hurt = p.w.now, p.w.now
	if p.w.setup.burst {
		for range p.missed {
			p.core.Tick()
		}
		p.collect()
	}
	inbox := p.inbox
	p.inbox = nil
	for _, what := range inbox {
		p.receive(what)
	}
	if !p.w.setup.burst {
		p.core.Resume()
	}
	p.collect()
}
