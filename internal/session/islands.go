package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/fsdp"
	"shoal/internal/dataserve"
	"shoal/internal/island"
	"shoal/internal/place"
	"shoal/internal/round"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/peer"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
	"shoal/swarm/member"
)

// islands is the mode in which peers train separately, in rounds (internal/round). A peer is a site (islands_site.go)
// or a worker (islands_worker.go).
type islands struct {
	s     *session
	rules *island.Run
	start *island.Start // between two memberships

	peer    atomic.Pointer[round.Peer]
	site    atomic.Pointer[round.Site]    // nil on a worker
	told    atomic.Pointer[status.Status] // on a worker: what its site has said
	devices atomic.Int64
	missing atomic.Int64 // devices that the first round waits for
}

// maxWorkers is the most peers outside the log that one member serves.
const maxWorkers = round.MaxWorkers

// computesOnly reports whether this peer is a worker.
func (r *islands) computesOnly() bool {
	s := r.s
	return s.cfg.Joins() && (s.cfg.ComputeOnly || kind != "daemon" || s.link.Role != peer.Member)
}

func (r *islands) check() error {
	s := r.s
	switch {
	case s.cfg.ComputeOnly && !s.cfg.Joins():
		return setting.Invalid("compute-only", errors.New("the peer that starts a run must keep its parameters"))
	case r.computesOnly() && s.cfg.Out != "":
		return setting.Invalid("out", errors.New("a peer that only computes doesn't receive the trained model"))
	case r.computesOnly() && s.cfg.Checkpoint != "":
		return setting.Invalid("checkpoint", errors.New("a peer that only computes saves no checkpoints"))
	}
	engine := s.task.EngineConfig()
	if _, need := task.IslandMemory(r.rules, engine, !r.computesOnly()); need > s.memory && s.opened.Card == 0 {
		return fmt.Errorf("memory: an island needs the whole model, about %s plus activations, but this peer offers %s: "+
			"offer more memory", report.Bytes(need), report.Bytes(s.memory))
	}
	return s.checkMemory(&engine)
}

func (r *islands) need() int64 {
	_, peak := task.IslandMemory(r.rules, r.s.task.EngineConfig(), true)
	return peak
}

// splitsCheckpoints is false because every site that has a folder saves a whole checkpoint.
func (r *islands) splitsCheckpoints() bool { return false }

func (r *islands) run(ctx context.Context, start entry) (*report.Report, error) {
	if r.computesOnly() {
		r.s.startLive()
		return r.work(ctx)
	}
	rep, err := r.s.beMember(ctx, start)
	if errors.Is(err, errSlowLine) {
		r.forgetLog()
		return r.work(ctx)
	}
	return rep, err
}

func (r *islands) prepareEntry(ctx context.Context, start entry, log *swarm.Config) error {
	// The log tracks one thing, the start of a round, and every site holds it. So a loss needs no checkpoint.
	log.Ranges, log.Backups, log.Room = []place.Range{{Size: 1}}, place.All, func(int64, int64) bool { return true }
	// The board waits for Config.Peers, because workers count too, and they aren't in the log.
	judge := round.Judge{Rules: r.rules, HeldOut: r.s.task.Eval != nil, SaveDue: r.s.checkpoints.clock.due}
	log.Peers, log.Judge = 1, judge.Decide
	return r.getStart(ctx, start.Contacts)
}

func (r *islands) leave() { r.site.Load().Leave() }

func (r *islands) readmit(ctx context.Context, peer string) error {
	return r.site.Load().Readmit(ctx, peer)
}

func (r *islands) peers() int { return max(1, int(r.devices.Load())) }

// explain gives no number of peers, because workers aren't in the view.
func (r *islands) explain(v *swarm.View) string {
	if v.Reason == member.Rebalance { // sites hold everything
		return ""
	}
	return v.Reason
}

func (r *islands) traffic() []status.Traffic {
	own := status.Traffic{Class: "islands"}
	if p := r.peer.Load(); p != nil {
		own.Sent, own.Received = p.Traffic()
	}
	return []status.Traffic{own}
}

// roundPeer returns this peer's access to the rounds.
func (r *islands) roundPeer() *round.Peer {
	s := r.s
	r.peer.CompareAndSwap(nil, &round.Peer{Rules: r.rules, Transport: s.transport(), RunID: s.link.Run,
		Secret: s.link.Secret, Offer: s.offer(), Seeded: s.task.Seeded(), Heard: s.heard, Log: s.cfg.Log})
	return r.peer.Load()
}

// computer returns this peer's device as the rounds use it.
func (r *islands) computer() round.Computer {
	s := r.s
	c := round.Computer{Engine: s.task.EngineConfig(), OnResult: s.live.computed, Tamper: s.cfg.Hooks.Tamper}
	starts := 2 * r.rules.StartSize() // this round's and the next
	if s.opened.Card > 0 {            // they aren't on the GPU
		starts = 0
	}
	s.task.UseDevice(&c.Engine, s.opened, s.device, s.memory-starts)
	c.Engine.Trace = s.cfg.Trace
	if at := withStepBar(s, s.cfg.At); at != nil {
		var one sync.Mutex // computing and adding run side by side
		c.Engine.At = func(p fsdp.Point) {
			one.Lock()
			defer one.Unlock()
			at(p)
		}
	}
	c.OnIsland = func(ctx context.Context, step, number int) {
		s.task.BeginAttempt(ctx)
		if f, ok := s.task.Chunks.(*dataserve.Fetcher); ok {
			f.Follow(s.task.UpcomingChunks(step, number, make([]int64, r.rules.Islands)))
		}
	}
	return c
}

// fetchTries is how often a newcomer asks for the start. Its contact may be about to become a site.
const fetchTries = 20

// getStart gives a site the start of a round before it enters the log, so that no round waits for the transfer.
func (r *islands) getStart(ctx context.Context, contacts []swarm.Contact) (err error) {
	s := r.s
	switch {
	case r.start != nil:
		return nil
	case len(contacts) > 0:
		again := time.NewTicker(time.Second / 2)
		defer again.Stop()
		for try := 1; ; try++ {
			r.start, err = r.roundPeer().Fetch(ctx, contacts[try%len(contacts)], nil, r.fetchProgress())
			_, refused := errors.AsType[*swarm.RefusedError](err)
			if err == nil || refused || try == fetchTries {
				return err
			}
			select {
			case <-again.C:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	case s.checkpoints.resume == nil:
		r.start, err = s.task.FirstStart(ctx, r.rules)
		return err
	}
	past, err := s.checkpoints.resume.Resume()
	if err != nil {
		return err
	}
	s.history.resume(past)
	r.start, err = s.checkpoints.resume.Start(r.rules)
	return err
}

// fetchProgress returns a callback that shows the progress of fetching the parameters.
func (r *islands) fetchProgress() func(done, total int64) {
	tell := r.s.onWork()
	return func(done, total int64) { tell("fetching the parameters, "+report.Bytes(total), done, total) }
}

// tellRound is called with the losses of a round that ends with the given step and total of samples. Its steps are told
// all at once, with their times spread over the round, so that rates stay steady.
func (r *islands) tellRound(p *progress, end int, losses []float64, samples int64) {
	began, took := p.now.Elapsed, time.Since(p.start)-p.now.Elapsed
	rules, n := r.rules, len(losses)
	p.s.live.committed(end, samples, samples-p.now.Samples, losses[n-1])
	p.now.Samples = samples // a worker may have slept through earlier rounds
	for step := end - n; step < end; step++ {
		p.now.Samples -= rules.Samples(step)
	}
	for i, loss := range losses {
		step := end - n + i
		p.now.Step, p.now.Loss, p.now.LR = step+1, loss, p.hyper.LearningRate(step)
		p.now.Samples += rules.Samples(step)
		p.tellAt(Training, began+took/time.Duration(n)*time.Duration(i+1))
	}
}

func reportDevice(d round.Device) report.Device {
	return report.Device{Peer: text.Line(d.Peer), Kind: text.Line(d.Kind), Role: text.Line(string(d.Role)),
		Islands: d.Islands, Disputes: d.Disputes, Out: text.Line(d.Out), Name: text.Name(d.Name), Used: d.Used}
}

// describe adds the current round to a status.
func (r *islands) describe(s *status.Status) {
	if told := r.told.Load(); told != nil {
		own := *s
		*s = *told
		s.Members = slices.Clone(s.Members)
		s.PID, s.Peer, s.SamplesAdded, s.Traffic = own.PID, own.Peer, own.SamplesAdded, own.Traffic
		s.Streams, s.Connections, s.Relaying = own.Streams, own.Connections, own.Relaying
		return
	}
	s.Strategy, s.Missing = islandsStrategy, int(r.missing.Load())
	s.Islands = &status.Islands{Islands: r.rules.Islands, Inner: r.rules.Inner,
		Volunteers: r.s.task.Run.Trust.Volunteers, Devices: []status.Device{}}
	site := r.site.Load()
	if site == nil {
		return
	}
	held := r.rules.StartSize()
	for i := range s.Members {
		s.Members[i].Owned, s.Members[i].BackedUp, s.Members[i].ToFill = held, 0, 0
	}
	now := site.Snapshot()
	s.Islands.Done = now.Done
	records, here := slices.Clone(now.Idle), map[string]bool{}
	for _, d := range now.Devices {
		records, here[d.Peer] = append(records, d.Device), d.Here
	}
	s.Contributors = ranked(r.credits(records, now.Samples), here)
	for _, d := range now.Devices {
		row := status.Device{Device: reportDevice(d.Device), Here: d.Here, Island: d.Island}
		s.Islands.Devices = append(s.Islands.Devices, row)
		if row.Out != "" {
			s.Banned = append(s.Banned, status.Ban{Peer: row.Peer, Reason: "peer " + swarm.Short(row.Peer) + " " + row.Out})
		}
	}
}
