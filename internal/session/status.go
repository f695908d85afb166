package session

import (
	"context"
	"math"
	"os"
	"sync"
	"time"

	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
)

// rateWindow is how far back a rate looks: long enough to be steady, short enough to follow a change.
const rateWindow = 10 * time.Second

// Live observes and controls a running session. Its methods may be called from any goroutine, even after the run.
type Live struct {
	mu       sync.Mutex
	base     status.Status // the fields that stay the same within a start
	node     liveNode
	counts   func() (streams, conns int)
	bytes    func() []status.Traffic
	relays   func() status.Relaying
	dataWait string // why this peer is waiting for data, or for the run; empty if it isn't
	now      progressPoint
	seen     []progressPoint // within rateWindow, oldest first
	own      int64           // samples computed by this peer
	added    int64           // samples committed since this peer joined; never decreases
	retry    int             // retries since this peer joined

	eval, best *report.StepEval // the latest evaluation and the one with the lowest loss; never modified
	evals      []report.StepEval
	membership
}

// liveNode is the *swarm.Node of this peer's membership.
type liveNode interface {
	Status() swarm.Status
	Recover(ctx context.Context) error
	Readmit(ctx context.Context, peer string) error
}

// progressPoint is the run's progress at one point in time.
type progressPoint struct {
	at      time.Time
	step    int
	samples int64
	loss    float64
}

// newLive returns a Live without a membership. base holds the fields that never change. The functions return the host's
// open streams and connections, its traffic, and the traffic it relays.
func newLive(base status.Status, counts func() (streams, conns int), bytes func() []status.Traffic,
	relays func() status.Relaying) *Live {
	base.Version, base.PID = status.Version, os.Getpid()
	return &Live{base: base, counts: counts, bytes: bytes, relays: relays, now: progressPoint{loss: math.NaN()}}
}

// restart makes l follow another start of the run.
func (l *Live) restart(base status.Status, bytes func() []status.Traffic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	base.Version, base.PID = l.base.Version, l.base.PID
	l.base, l.bytes, l.node, l.dataWait = base, bytes, nil, ""
	l.now, l.seen, l.own = progressPoint{loss: math.NaN()}, nil, 0
}

// entered starts a membership. It is called again each time the peer rejoins.
func (l *Live) entered(node liveNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.node = node
}

// setDataWait records why this peer is waiting for data, or "" once it no longer is.
func (l *Live) setDataWait(what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dataWait = what
}

// retried counts a retry.
func (l *Live) retried() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retry++
}

// committed records a step, counted from 1. samples is the run's total, and added is this step's part of it.
func (l *Live) committed(step int, samples, added int64, loss float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if step <= l.now.step { // back at a checkpoint
		l.seen = nil
	}
	l.added += added
	l.now = progressPoint{time.Now(), step, samples, loss}
	l.seen = append(l.seen, l.now)
	drop := 0
	for drop < len(l.seen)-2 && l.now.at.Sub(l.seen[drop].at) > rateWindow {
		drop++
	}
	l.seen = l.seen[drop:]
}

// evaluated records an evaluation.
func (l *Live) evaluated(v report.StepEval) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.evals); n > 0 && l.evals[n-1].Step == v.Step { // a resumed run evaluates its first step again
		l.evals = l.evals[:n-1]
	}
	l.eval, l.evals = &v, append(l.evals, v)
	if !math.IsNaN(float64(v.Loss)) && (l.best == nil || v.Loss < l.best.Loss) {
		l.best = &v
	}
}

// resetEvals replaces the recorded evaluations.
func (l *Live) resetEvals(evals []report.StepEval) {
	l.mu.Lock()
	l.eval, l.best, l.evals = nil, nil, nil
	l.mu.Unlock()
	for _, v := range evals {
		l.evaluated(v)
	}
}

// computed counts the samples that this peer computed in a committed step.
func (l *Live) computed(samples int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own += samples
}

// Computed returns the number of samples that this peer has computed in committed steps.
func (l *Live) Computed() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.own
}

// rate returns the run's samples per second, or 0 if that isn't known yet.
func (l *Live) rate() float64 {
	if len(l.seen) < 2 {
		return 0
	}
	first, last := l.seen[0], l.seen[len(l.seen)-1]
	if d := last.at.Sub(first.at); d > 0 {
		return float64(last.samples-first.samples) / d.Seconds()
	}
	return 0
}

// Status returns a snapshot of the run.
func (l *Live) Status() status.Status {
	l.mu.Lock()
	s, node, lacks, session, bytes := l.base, l.node, l.dataWait, l.session, l.bytes
	s.Step, s.Samples, s.Loss, s.Retries = l.now.step, l.now.samples, report.Number(l.now.loss), l.retry
	s.SamplesAdded, s.Eval, s.BestEval = l.added, l.eval, l.best
	s.SamplesPerSecond, s.HeldOut = l.rate(), curve(l.evals)
	l.mu.Unlock()
	// Empty lists must be [] in JSON, not null.
	s.Banned, s.Contributors = []status.Ban{}, []report.Contributor{}
	s.Members, s.Waiting, s.Faults = []status.Member{}, []string{}, []status.Fault{}
	if l.counts != nil { // nil in the zero Live
		s.Streams, s.Connections = l.counts()
		s.Traffic, s.Relaying = bytes(), l.relays()
	}
	if node != nil {
		addMesh(&s, node.Status())
	}
	if session != nil {
		session.tellStory(&s)
		session.mode.describe(&s)
	}
	for i := 0; session != nil && i < len(s.Members); i++ {
		s.Members[i].Carrier = session.host.Path(s.Members[i].Peer).Carrier
	}
	if s.Stuck == "" {
		s.Stuck = lacks
	}
	return s
}

// addMesh copies the log's status into s.
func addMesh(s *status.Status, m swarm.Status) {
	s.Generation, s.View, s.Fence, s.Applied, s.Leader = m.Generation, m.View, m.Fence, m.Applied, m.Leader
	s.Survives, s.Redundancy, s.Wanted = m.Promise, m.Redundancy, m.Wanted
	s.Phase, s.Unit, s.Waiting, s.Stuck = text.Line(m.Phase), m.Unit, append(s.Waiting, m.Waiting...), text.Line(m.Stuck)
	s.Stalled = text.Line(m.Stalled)
	for _, p := range m.Members {
		if p.Voter {
			s.Voters++
		}
		s.Members = append(s.Members, status.Member{
			ID: p.ID, Peer: text.Line(p.Peer), Kind: text.Line(p.Kind), Rank: p.Rank, Voter: p.Voter, Data: p.Data,
			Owned: p.Owns * task.BytesPerParameter, BackedUp: p.Holds * task.BytesPerParameter, ToFill: p.FillsLeft,
			Micros: p.Work, Standby: p.Standby, Name: text.Name(p.Name)})
	}
	status.Sort(s.Members)
	for _, b := range m.Bans {
		s.Banned = append(s.Banned, status.Ban{Peer: text.Line(b.Peer), Reason: text.Line(b.Reason)})
	}
	for _, f := range m.Faults {
		s.Faults = append(s.Faults, status.Fault{Peer: text.Line(f.Peer), Reason: text.Line(f.Reason), Fence: f.Fence,
			Seconds: (time.Duration(f.Ago) * swarm.Tick).Seconds()})
	}
}
