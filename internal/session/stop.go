package session

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/setting"
	"shoal/swarm"
)

const (
	leaveWait = 3500 * time.Millisecond // for the others to take over a leaving peer's shards
	agreeWait = 5 * time.Second         // for the log to announce a pause, once this peer has been told to exit

	// lateDecision is how long a stopping peer waits for the decision on its last Ready. Without that, it might save one
	// step and the others the next.
	lateDecision = time.Second
)

// A newPart is why a peer leaves the log but stays in the run, in a part that needs no membership. The other peers see
// it as the reason.
type newPart string

func (p newPart) Error() string { return string(p) }

// errNoAnswer is why a peer stops waiting for a pause.
var errNoAnswer = errors.New("the others don't answer")

// stop is how this peer stops before the run is done: it leaves the run to the others, or all members pause.
type stop struct {
	s *session

	pause    context.Context // cancelled when any member wants a pause
	pauseNow func()
	dirs     atomic.Pointer[[]string]        // folders to try, in order, for the pause's checkpoint
	deserted atomic.Pointer[func() []string] // calls Config.OnDeserted once; set when this peer starts to leave

	leaving    atomic.Bool // this peer is to exit
	handedOver atomic.Bool // it has left, and the others have all that it held
	agreed     atomic.Bool // the log has announced the pause
	stuck      atomic.Bool // the run can't go on for now

	tellPausing func() // reports the Pausing phase to Config.Progress
	toldPausing time.Time
}

// begun reports whether this peer is on its way out.
func (p *stop) begun() bool { return p.leaving.Load() || p.pause.Err() != nil }

// trainUntilOut calls train, which returns swarm.ErrLeft if the others go on without this peer. When ctx is cancelled,
// train keeps running briefly while the others take over.
func (p *stop) trainUntilOut(ctx context.Context, train func(context.Context) (paused bool, err error)) error {
	node := p.s.node
	training, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(node.Context(), func() { cancel(context.Cause(node.Context())) })()
	halted, returned := make(chan struct{}), make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { cancel(p.watch(ctx, halted, returned)) })
	defer watching.Wait()
	defer close(returned)
	paused, err := train(training)
	if paused || err != nil && !errors.Is(err, swarm.ErrLeft) {
		close(halted)
	}
	return err
}

// watch waits for a reason to stop, and acts on it. It returns when training has ended, or why it must end now.
func (p *stop) watch(ctx context.Context, halted, returned <-chan struct{}) error {
	select {
	case <-returned:
	case <-ctx.Done():
	case <-p.pause.Done():
	case <-p.s.node.Staying():
		p.pauseNow()
	}
	if ctx.Err() != nil {
		p.leaving.Store(!errors.As(context.Cause(ctx), new(newPart)))
		if p.s.cfg.OnDeserted != nil {
			p.deserted.Store(new(sync.OnceValue(p.s.cfg.OnDeserted)))
		}
	}
	switch {
	case p.pause.Err() != nil:
	case ctx.Err() == nil:
		return nil
	case !p.leave(context.Cause(ctx), halted):
		return context.Cause(ctx)
	}
	if find := p.deserted.Load(); find != nil && p.dirs.Load() == nil {
		p.s.live.Pause((*find)()...)
	}
	p.pauseNow()
	p.s.node.Stay()
	return p.awaitPause(ctx, returned)
}

// leave hands over this peer's shards. It returns when the peer is out of the run, on a timeout, or if the engine
// fails or pauses. It returns true if the peer stays instead, because the run pauses.
func (p *stop) leave(why error, halted <-chan struct{}) (stays bool) {
	s := p.s
	others := len(s.inView()) > 1
	s.mode.leave()
	start := time.Now()
	var staying <-chan struct{}
	if p.leaving.Load() && (s.cfg.OnDeserted != nil || s.cfg.SpareCheckpoint != nil) {
		staying = s.node.LeaveOrStay(why.Error())
	} else {
		s.node.Leave(why.Error())
	}
	timer := time.NewTimer(leaveWait)
	defer timer.Stop()
	select {
	case <-staying:
		return true
	case <-s.node.Left():
		p.handedOver.Store(!s.node.Deserted())
		switch {
		case errors.Is(why, errBehind):
		case s.node.Deserted() && others:
			s.notice("left the run, and so have all other peers: the run is over")
		case others && p.leaving.Load():
			s.notice("left the run after %.1f s; the others continue", time.Since(start).Seconds())
			p.tellLoss()
		}
	case <-s.node.Context().Done():
	case <-halted:
	case <-timer.C:
		if !errors.Is(why, errBehind) {
			s.notice("left the run before the others confirmed the handover")
			p.tellLoss()
		}
	}
	return false
}

// tellLoss tells the user what the others lack without this peer.
func (p *stop) tellLoss() {
	s := p.s
	p.tellHeir()
	hasData := func(m swarm.Member) bool { return m.Offer.Data && m.Peer != s.host.Self() }
	if s.hasFiles() && !slices.ContainsFunc(s.inView(), hasData) {
		s.notice("no other peer has all the data, so the others may soon wait for it: this peer %s%s:PATH",
			setting.JoinWithFiles, s.task.Run.Data.Source)
	}
}

// awaitPause returns nil when training has ended, or an error when the pause can't be had through the log.
func (p *stop) awaitPause(ctx context.Context, returned <-chan struct{}) error {
	node := p.s.node
	look := time.NewTicker(swarm.Tick)
	defer look.Stop()
	for waited := time.Duration(0); node.Status().Stuck == "" && waited < agreeWait; {
		select {
		case <-look.C:
		case <-returned:
			return nil
		}
		if ctx.Err() != nil && !p.agreed.Load() && len(p.s.inView()) > 1 {
			waited += swarm.Tick
		}
	}
	return errNoAnswer
}

// onSaveProgress reports progress at most once a second while a stopping peer saves, which takes a while for a large
// model.
func (p *stop) onSaveProgress() {
	if p.begun() && p.tellPausing != nil && time.Since(p.toldPausing) >= time.Second {
		p.toldPausing = time.Now()
		p.tellPausing()
	}
}
