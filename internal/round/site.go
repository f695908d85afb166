package round

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/swarm"
)

// SiteConfig configures a Site. All its functions must be set. Unless noted, Run's goroutine calls them.
type SiteConfig struct {
	Computer
	Node  *swarm.Node
	Start *island.Start // a newcomer's may be from an earlier round

	GuestSecret string        // the secret of the volunteers' link; empty if the run takes none
	Checked     float64       // the share of their islands that is computed again
	Want        int           // devices that must be there before the first island begins
	WantFor     time.Duration // how long to wait for them; 0 means without a limit

	Pause context.Context // cancelling it pauses the run

	// OnEntry is called with each entry of the log. o is nil at first. start is nil if this site doesn't have it yet.
	OnEntry func(e swarm.Entry, o *Outcome, start *island.Start)
	// OnDevices is called from any goroutine when the number of devices changes, or the run stops waiting for more. It
	// must not call the Site.
	OnDevices func(have int, waiting bool)
	// OnSlowLine is called like OnDevices, and again and again, while the run would be faster with this site as a worker.
	OnSlowLine func(SlowLine)
	// OnEvaluate is called before this site evaluates. ctx ends with the attempt.
	OnEvaluate func(ctx context.Context)
	// Finish is called in the last attempt, and again if that is repeated. It returns this site's row of the report.
	Finish func(start *island.Start, paused bool) (row []byte, err error)
	// Status returns what a worker is told about the run. It is called from any goroutine.
	Status func() []byte
	// Note, which may be nil, returns what this site has to tell all sites, or nil. See Outcome.Told.
	Note func() []byte
}

// Site is a member of the log in a run on islands.
type Site struct {
	*Peer
	cfg     SiteConfig
	judge   Judge
	self    identity
	device  *device
	serving *group        // incoming streams
	uploads chan struct{} // held while a volunteer fetches the parameters

	monitor   // guards the rest
	closed    bool
	view      *swarm.View
	fence     uint64
	newcomers bool // some sites count as holders only after the next Commit
	outcome   *Outcome
	start     *island.Start
	recent    []pastStart // the last starts, oldest first
	fetched   bool        // somebody has fetched a start, so it is worth keeping them
	round     progress
	first     task                     // see firstTask
	waited    map[string]time.Duration // in the last round; see report

	board  *board
	posted plan // by this site's own board
	plan   plan // from the view's board
	call   uint64

	guests  map[string]*guest
	leaving bool
	readmit []string
	end     *End
}

// NewSite returns a site that serves its start at once. The caller must call Close.
func (p *Peer) NewSite(cfg SiteConfig) *Site {
	s := &Site{Peer: p, cfg: cfg, judge: Judge{Rules: p.Rules, HeldOut: cfg.Engine.Eval != nil}, start: cfg.Start,
		self:    identity{p.Transport.Self(), p.Offer.Kind, AsSite, p.Offer.Name},
		serving: newGroup(context.Background()), uploads: make(chan struct{}, maxUploads), guests: map[string]*guest{},
		board: &board{islands: p.Rules.Islands, checked: cfg.Checked, secret: p.Secret, want: cfg.Want,
			reports: map[string]report{}, convicted: map[string]Device{}, proven: map[string]bool{}}}
	s.cfg.Start = nil // or its memory would never be freed
	s.device = &device{Computer: cfg.Computer, run: p.Rules, m: &s.monitor, turn: make(chan struct{}, 1),
		order: s.ownOrder, deliver: s.deliverOwn,
		refresh: func(context.Context, *island.Start) (*island.Start, error) { return s.Start(), nil }}
	s.device.Engine.At = func(point fsdp.Point) {
		cfg.Node.Untimed() // a round has no deadline while somebody computes
		cfg.Node.SetPhase(point.Phase, point.Unit)
		if cfg.Engine.At != nil {
			cfg.Engine.At(point)
		}
	}
	p.Transport.Handle(Protocol, s.serve)
	return s
}

// Start returns the start that this site has.
func (s *Site) Start() (start *island.Start) {
	s.read(func() { start = s.start })
	return start
}

// Run follows the log from the entry that began this site's first view, and returns the last outcome. It returns
// swarm.ErrLeft if the others continue without this site.
func (s *Site) Run(ctx context.Context, entry swarm.Entry) (o *Outcome, err error) {
	all := newGroup(ctx)
	defer all.stop()
	all.start(s.device.work)
	all.start(s.join)
	all.start(s.tick)
	var inView *group
	defer func() { inView.stop() }()
	for {
		if entry.View != nil && entry.View.Rank < 0 {
			return nil, swarm.ErrLeft
		}
		if o, err = s.apply(entry); err != nil || entry.Kind == swarm.EntryDone {
			return o, err
		}
		if entry.View != nil {
			inView.stop()
			inView = s.connect(all.ctx, entry.View)
		}
		if err = s.attempt(all.ctx, entry, o); err == nil {
			entry, err = s.cfg.Node.Next(all.ctx)
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(all.ctx), err)
		}
	}
}

// apply applies a log entry. The start changes only here, unless this site has missed a round.
func (s *Site) apply(entry swarm.Entry) (o *Outcome, err error) {
	if entry.Payload != nil {
		if o, err = DecodeOutcome(entry.Payload); err != nil {
			return nil, err
		}
	}
	if o != nil && o.Step > s.Start().Position.Step {
		s.at(fsdp.PhaseCommit, o.Step)
	}
	var start *island.Start
	s.update(func() {
		s.view, s.fence, s.outcome, s.newcomers = cmp.Or(entry.View, s.view), entry.Fence, o, len(entry.Fills) > 0
		s.board.serial = max(s.board.serial, s.view.Number<<32) // no two boards use the same serial
		if o == nil {
			return
		}
		if next := s.round.next; next != nil && next.Hash == o.Start {
			s.adopt(next)
			if rank := s.view.Rank; rank < s.Rules.Islands {
				s.first = firstTask(o.Start, o.Step, rank)
			}
		}
		if s.start.Hash == o.Start {
			start = s.start
		}
		s.readmit = slices.DeleteFunc(s.readmit, func(peer string) bool { return whyOut(o.Devices, peer) == "" })
		s.board.record(o.Devices)
		s.post()
	})
	s.cfg.OnEntry(entry, o, start)
	return o, nil
}

// adopt makes next the current start, and forgets the round that led to it.
func (s *Site) adopt(next *island.Start) {
	follows := next.Position.Step == s.Rules.End(s.start.Position.Step)
	if !follows || !s.fetched {
		s.recent = nil
	}
	if follows {
		s.recent = append(slices.Clone(s.recent[max(0, len(s.recent)+1-keptUpdates):]), pastOf(next, s.start.Hash))
	}
	s.start, s.waited, s.round = next, s.round.waited, progress{}
	s.follow(s.plan) // it may have come first
}

// at announces a point at the end of the round that ends with this step.
func (s *Site) at(phase string, step int) {
	s.device.Engine.At(fsdp.Point{Step: step - 1, Phase: phase, Unit: -1})
}

// attempt does this site's part in the attempt that entry begins, and sends Ready. It returns nil if the log ends the
// attempt first.
func (s *Site) attempt(ctx context.Context, entry swarm.Entry, o *Outcome) error {
	until, err := s.cfg.Node.Begin(ctx, entry.Fence, noSink{})
	if err != nil {
		return err
	}
	var r ready
	if err = s.catchUp(until, o); err == nil {
		err = s.prepare(until, s.judge.phase(o), &r)
	}
	if until.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	s.read(func() {
		r.Step, r.Start = s.start.Position.Step, s.start.Hash
		err = r.StateHash.UnmarshalText([]byte(s.start.Position.StateHash))
		r.Pause, r.Readmit, r.Out, r.Stop = s.cfg.Pause.Err() != nil, slices.Clone(s.readmit), s.posted.Out, s.posted.Stop
		r.Present = s.posted.Present
	})
	if s.cfg.Note != nil {
		r.Note = s.cfg.Note()
	}
	if r.Round != nil {
		s.at(fsdp.PhaseReady, s.Rules.End(r.Step))
	}
	return errors.Join(err, s.cfg.Node.Ready(encode(r)))
}

// prepare does the work of an attempt.
func (s *Site) prepare(ctx context.Context, now phase, r *ready) (err error) {
	switch now {
	case training:
		return s.await(ctx, func() bool {
			r.Round = s.round.ending
			return r.Round != nil || s.plan.Call == s.fence
		})
	case evaluating:
		s.device.turn <- struct{}{}
		defer func() { <-s.device.turn }()
		ctx, drop := context.WithCancel(ctx)
		defer drop()
		defer context.AfterFunc(s.cfg.Pause, drop)()
		if s.cfg.OnEvaluate(ctx); s.cfg.Pause.Err() != nil { // drop comes a moment later
			return nil
		}
		r.Eval, err = s.Rules.Evaluate(ctx, s.device.Engine, s.Start(), s.view.Rank, len(s.view.Members))
		if err != nil && s.cfg.Pause.Err() != nil { // the resumed run evaluates again
			r.Eval, err = nil, nil
		}
	case finishing, pausing:
		if r.Waits = now == finishing && s.awaitDevices(ctx); !r.Waits {
			r.Row, err = s.cfg.Finish(s.Start(), now == pausing)
		}
	}
	return err
}

// awaitDevices waits for SiteConfig.Want in a run that has resumed after its last round, and so has no island to wait
// with. It reports whether the attempt must end first, to let a newcomer in.
func (s *Site) awaitDevices(ctx context.Context) (waits bool) {
	over := func() bool {
		waits = s.board.want > 1 && s.cfg.Pause.Err() == nil && !s.leaving
		return s.plan.Call == s.fence || !waits
	}
	for !s.awaitFor(ctx, tickEvery, over) && ctx.Err() == nil {
		s.cfg.Node.Untimed()
	}
	return waits
}

// catchUp fetches the run's start from the other sites, if this site has an older one.
func (s *Site) catchUp(ctx context.Context, o *Outcome) error {
	for try := 0; o != nil && s.Start().Hash != o.Start; try++ {
		if len(s.view.Members) == 1 {
			return fmt.Errorf("no site is left that has the parameters of step %d", o.Step)
		}
		from := s.view.Members[try%len(s.view.Members)]
		if from.Peer == s.self.Peer {
			continue
		}
		start, err := s.Fetch(ctx, contactOf(from), s.Start(), func(int64, int64) { s.cfg.Node.Untimed() })
		if err == nil && start.Hash == o.Start {
			s.update(func() {
				s.adopt(start)
				s.post()
			})
		} else if !pause(ctx) {
			return context.Cause(ctx)
		}
	}
	return nil
}

func contactOf(m swarm.Member) swarm.Contact { return swarm.Contact{Peer: m.Peer, Addrs: m.Addrs} }

// computes reports whether the run is in a round that this site has the start of.
func (s *Site) computes() bool {
	return s.judge.phase(s.outcome) == training && s.outcome.Start == s.start.Hash
}

// Leave makes the log act at once on this site's wish to leave, instead of at the end of the round.
func (s *Site) Leave() { s.update(func() { s.leaving = true }) }

// Readmit lets a device that was put out take part again. It returns when the log has recorded that.
func (s *Site) Readmit(ctx context.Context, peer string) error {
	s.update(func() { s.readmit = append(s.readmit, peer) })
	return s.await(ctx, func() bool { return !slices.Contains(s.readmit, peer) })
}

// noSink refuses the log's own data streams, which islands don't use.
type noSink struct{}

var errNoCollectives = errors.New("a run on islands has no collectives")

func (noSink) Add(swarm.Kind, int, int, int, []byte) error { return errNoCollectives }
func (noSink) Done(swarm.Kind, int, int, int) error        { return errNoCollectives }
