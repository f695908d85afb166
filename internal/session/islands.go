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
	"shoal/internal/round"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/peer"
	"shoal/report"
	"shoal/runfile"
	"shoal/status"
	"shoal/swarm"
)

// rounds is a peer's part in a run on islands, as a site (site.go) or as a worker (worker.go).
type rounds struct {
	rules *island.Run
	trust runfile.Trust
	start *island.Start // between two memberships

	peer    atomic.Pointer[round.Peer]
	site    atomic.Pointer[round.Site]    // nil on a worker
	told    atomic.Pointer[status.Status] // on a worker: what its site has said
	devices atomic.Int64
}

// computesOnly reports whether this peer is a worker.
func (s *session) computesOnly() bool {
	return s.rounds != nil && s.cfg.Joins() && (s.cfg.ComputeOnly || kind != "daemon" || s.link.Role != peer.Member)
}

// prepareRounds checks that this peer can play its part, if the run trains on islands.
func (s *session) prepareRounds() error {
	rules := s.task.Islands()
	if rules == nil {
		if s.cfg.ComputeOnly {
			return setting.Invalid("compute-only", errors.New("this run has no islands, so every peer holds a part of it"))
		}
		return nil
	}
	s.rounds = &rounds{rules: rules, trust: s.task.Run.Trust}
	switch {
	case s.cfg.ComputeOnly && !s.cfg.Joins():
		return setting.Invalid("compute-only", errors.New("the peer that starts a run must keep its parameters"))
	case s.computesOnly() && s.cfg.Out != "":
		return setting.Invalid("out", errors.New("a peer that only computes doesn't receive the trained model"))
	case s.computesOnly() && s.cfg.Checkpoint != "":
		return setting.Invalid("checkpoint", errors.New("a peer that only computes saves no checkpoints"))
	}
	engine := s.task.EngineConfig()
	if _, need := task.IslandMemory(rules, engine, !s.computesOnly()); need > s.memory && s.opened.Card == 0 {
		return fmt.Errorf("memory: an island needs the whole model, about %s plus activations, but this peer offers %s: "+
			"offer more memory", report.Bytes(need), report.Bytes(s.memory))
	}
	return s.checkMemory(&engine)
}

// guestSecret returns the secret of the volunteers' link, or "" if the run takes no volunteers.
func (s *session) guestSecret() string {
	if _, admitted := s.task.Run.Trust.Checked(); !admitted {
		return ""
	}
	return s.link.For(peer.Volunteer).Secret
}

// roundPeer returns this peer's access to the rounds.
func (s *session) roundPeer() *round.Peer {
	r := s.rounds
	r.peer.CompareAndSwap(nil, &round.Peer{Rules: r.rules, Transport: s.transport(), RunID: s.link.Run,
		Secret: s.link.Secret, Offer: s.offer(), Seeded: s.task.Seeded(), Heard: s.heard, Log: s.cfg.Log})
	return r.peer.Load()
}

// computer returns this peer's device as the rounds use it.
func (s *session) computer() round.Computer {
	c := round.Computer{Engine: s.task.EngineConfig(), OnResult: s.live.computed, Tamper: s.cfg.Hooks.Tamper}
	starts := 2 * s.rounds.rules.StartSize() // this round's and the next
	if s.opened.Card > 0 {                   // they aren't on the GPU
		starts = 0
	}
	s.task.UseDevice(&c.Engine, s.opened, s.device, s.memory-starts)
	if c.Engine.Trace = s.cfg.Trace; s.cfg.At != nil {
		var one sync.Mutex // computing and adding run side by side
		c.Engine.At = func(p fsdp.Point) {
			one.Lock()
			defer one.Unlock()
			s.cfg.At(p)
		}
	}
	c.OnIsland = func(ctx context.Context, step, number int) {
		s.task.BeginAttempt(ctx)
		if f, ok := s.task.Chunks.(*dataserve.Fetcher); ok {
			f.Follow(s.task.UpcomingChunks(step, number, make([]int64, s.rounds.rules.Islands)))
		}
	}
	return c
}

// fetchTries is how often a newcomer asks for the start. Its contact may be about to become a site.
const fetchTries = 20

// getStart gives a site the start of a round before it enters the log, so that no round waits for the transfer.
func (s *session) getStart(ctx context.Context, contacts []swarm.Contact) (err error) {
	r := s.rounds
	switch {
	case r == nil || r.start != nil:
		return nil
	case len(contacts) > 0:
		again := time.NewTicker(time.Second / 2)
		defer again.Stop()
		for try := 1; ; try++ {
			r.start, err = s.roundPeer().Fetch(ctx, contacts[try%len(contacts)], nil, s.fetchProgress())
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
	case s.checkpoint == nil:
		r.start, err = s.task.FirstStart(ctx, r.rules)
		return err
	}
	past, err := s.checkpoint.Resume()
	if err != nil {
		return err
	}
	s.history.resume(past)
	r.start, err = s.checkpoint.Start(r.rules)
	return err
}

// fetchProgress returns a callback that shows the progress of fetching the parameters, if that takes a while.
func (s *session) fetchProgress() func(done, total int64) {
	told, before := time.Now(), int64(0)
	return func(done, total int64) {
		if done < before || before == total { // another transfer has begun
			told = time.Now()
		}
		if before = done; time.Since(told) >= transferEvery {
			told = time.Now()
			s.notice("fetching the parameters: %d%% of %s", 100*done/total, report.Bytes(total))
		}
	}
}

// traffic returns the bytes on the rounds' streams. r may be nil.
func (r *rounds) traffic() (sent, received int64) {
	if r == nil || r.peer.Load() == nil {
		return 0, 0
	}
	return r.peer.Load().Traffic()
}

func reportDevice(d round.Device) report.Device {
	return report.Device{Peer: text.Line(d.Peer), Kind: text.Line(d.Kind), Role: text.Line(string(d.Role)),
		Islands: d.Islands, Disputes: d.Disputes, Out: text.Line(d.Out)}
}

// describe adds the current round to a status.
func (r *rounds) describe(s *status.Status) {
	if told := r.told.Load(); told != nil {
		own := *s
		*s = *told
		s.Members = slices.Clone(s.Members)
		s.PID, s.Peer, s.SamplesAdded, s.Traffic = own.PID, own.Peer, own.SamplesAdded, own.Traffic
		s.Streams, s.Connections, s.Relaying = own.Streams, own.Connections, own.Relaying
		return
	}
	s.Islands = &status.Islands{Islands: r.rules.Islands, Inner: r.rules.Inner, Volunteers: r.trust.Volunteers,
		Devices: []status.Device{}}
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
	for _, d := range now.Devices {
		row := status.Device{Device: reportDevice(d.Device), Here: d.Here, Island: d.Island}
		s.Islands.Devices = append(s.Islands.Devices, row)
		if row.Out != "" {
			s.Banned = append(s.Banned, status.Ban{Peer: row.Peer, Reason: "peer " + swarm.Short(row.Peer) + " " + row.Out})
		}
	}
}
