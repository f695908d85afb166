package fsdp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"shoal/kernel"
)

// attempt is this member's state during one attempt at a step. When the attempt ends, all its waits return and its
// memory is released. It is also the Sink for incoming data.
type attempt struct {
	e       *Engine
	ctx     context.Context // ends with the attempt
	cancel  context.CancelCauseFunc
	until   context.Context // from Comm.Begin; cancelled when the log ends the attempt
	stop    func() bool     // stops waiting for the attempt's end
	want    int             // number of microbatches in the step
	dealing                 // of those microbatches
	start   time.Duration
	takes   []bool // by rank: computes in the current schedule, and so needs parameters
	lacking []bool // by rank: needs the unit being gathered; scratch for startGather
	nanFrom []int  // see ready.NaNFrom
	units   []arrival
	fills   []Fill // without redundant ones
	ahead   int64  // limit on bytes in flight, see Config.Ahead
	flow    *flow  // nil unless this is a pipeline

	gate   sync.RWMutex // read-locked during Add and Done
	closed bool

	mu       sync.Mutex    // guards the fields below, and the counts in units
	missing  int           // sums and fills that have not fully arrived
	arrived  []int64       // see ready.Arrived
	allWhole chan struct{} // closed when missing reaches 0
	news     chan struct{} // signalled whenever a sum, a fill or a visit's data is complete
	backups  []lent        // sums on their way to backups
	inflight []*gathering  // in schedule order
	planned  int           // index in schedule.gathers of the next slice to gather
	giving   []lent        // staging areas that others may still read from
	sending  []lent        // gradients on their way to their owners
	filling  []lent        // state on its way to new holders
	tag      uint32
}

// arrival tracks the gradients and backup sums received for one unit.
type arrival struct {
	counted int         // microbatches in own.acc
	added   []int       // by rank: gradient elements received
	whole   []bool      // by rank: all its gradient has arrived
	copied  []int       // by rank: backup sum elements received
	from    [][][]int32 // by rank: where to store its backup sums, piece by piece
	got     []bool      // by rank: all its backup sums have arrived
	to      [][]run     // by rank: the parts of own.acc that it backs up
}

// lent is a buffer that a collective may read until done returns.
type lent struct {
	data  []byte
	class kernel.Class
	done  func() error
}

const (
	minAhead, maxGiving, maxSending = 2, 3, 2 // see window

	defaultAhead = 16 << 20 // bytes: an eighth of a second at 1 Gbit/s
	leastAhead   = 3 << 20  // bytes: a quarter of a second at 100 Mbit/s
)

// interrupted wraps an error that ends the attempt but not the run, such as a failed collective. The log decides what
// happens next.
type interrupted struct{ error }

func (i interrupted) Unwrap() error { return i.error }

// begin starts the attempt named by e.fence, for a step of m microbatches. It prepares all buffers before any data can
// arrive.
func (e *Engine) begin(ctx context.Context, m int) (*attempt, error) {
	a := &attempt{e: e, want: m, units: make([]arrival, len(e.units)), ahead: e.cfg.aheadAt(e.peers.Speed()),
		allWhole: make(chan struct{}), news: make(chan struct{}, 1)}
	a.ctx, a.cancel = context.WithCancelCause(ctx)
	a.start, a.dealing, a.arrived = e.now(), e.decider.dealStep(e.step, m, e.work), make([]int64, e.place.Size)
	e.computed = 0
	var err error
	if a.fills, err = e.place.wanted(e.fills); err != nil {
		return nil, err
	}
	if a.flow, err = e.newFlow(); err != nil {
		return nil, err
	} else if a.flow != nil {
		a.dealing = *a.flow.dealing(e, m)
	}
	if e.evaluates() {
		a.fills = nil // only a Commit makes a fill count
	}
	for _, u := range e.units {
		e.clear(u.own.acc) // backup sums need no clearing: they are overwritten
	}
	if err := a.expectFills(); err != nil {
		return nil, err
	}
	a.expect()
	until, err := e.peers.Begin(a.ctx, e.fence, a)
	if err != nil {
		return nil, err
	}
	a.until = until
	stop := context.AfterFunc(until, func() { a.cancel(context.Cause(until)) })
	a.stop = stop
	if e.cfg.Pause != nil && (e.place.Size == 1 || e.cfg.PauseAtOnce) {
		drop := context.AfterFunc(e.cfg.Pause, func() { a.cancel(errPaused) })
		a.stop = func() bool { drop(); return stop() }
	}
	e.attempt = a
	return a, nil
}

// runPass calls f to compute one pass, unless this member has no microbatches. It times the pass, and returns an error
// if the device failed or the attempt ended meanwhile.
func (a *attempt) runPass(kind EventKind, unit int, w *work, f func() error) error {
	e := a.e
	if len(w.list) == 0 {
		return a.check()
	}
	s := a.startPass(kind, unit, w)
	err := cmp.Or(f(), e.dev.Sync())
	w.busy += e.endSpan(s)
	if e.checking { // extend the deadline: a slow member may be redoing all of a fast one's work
		e.peers.Untimed()
	}
	if err != nil {
		return err
	}
	return a.check()
}

// check returns an error once the attempt is over.
func (a *attempt) check() error {
	if a.e.mustPause() || a.e.mustDrop() {
		return interrupted{errPaused}
	}
	for _, ctx := range []context.Context{a.until, a.ctx} { // a.ctx ends a moment later
		if ctx.Err() != nil {
			return interrupted{context.Cause(ctx)}
		}
	}
	return nil
}

// end reclaims the attempt's lent buffers and frees its device memory. err is the reason if the attempt was aborted,
// and nil otherwise.
func (a *attempt) end(err error) {
	e := a.e
	a.stop()
	a.cancel(err)
	for _, g := range a.inflight {
		_ = g.wait() // returns promptly, since a.ctx is cancelled
	}
	a.close()
	a.endFlow()
	for _, list := range []*[]lent{&a.giving, &a.sending, &a.backups, &a.filling} {
		_ = a.reclaim(list, 0)
	}
	for _, u := range e.units {
		u.full, u.work = kernel.Buffer{}, kernel.Buffer{}
		if err != nil {
			e.format.forget(u)
		}
	}
	e.dev.freeStep()
}

// close shuts the sink.
func (a *attempt) close() {
	a.gate.Lock()
	a.closed = true
	a.gate.Unlock()
}

// reclaim waits for lent buffers, oldest first, until at most n are still in use.
func (a *attempt) reclaim(list *[]lent, n int) (err error) {
	for len(*list) > n {
		l := (*list)[0]
		*list = (*list)[1:]
		err = errors.Join(err, l.done())
		a.e.dev.Meter().Add(l.class, -int64(len(l.data)))
		a.e.spare.give(l.data)
	}
	if err != nil {
		return interrupted{fmt.Errorf("fsdp: send to the others at step %d: %w", a.e.step, err)}
	}
	return nil
}

// waitForRoom reclaims lent buffers until at most n of them, or at most a.ahead bytes, are still in use.
func (a *attempt) waitForRoom(list *[]lent, n int) error {
	for len(*list) > n && bytesOf(*list) > a.ahead {
		if err := a.reclaim(list, len(*list)-1); err != nil {
			return err
		}
	}
	return nil
}

func bytesOf(list []lent) (n int64) {
	for _, l := range list {
		n += int64(len(l.data))
	}
	return n
}

// lend takes n bytes of spare memory and meters them as class c until they are reclaimed.
func (e *Engine) lend(c kernel.Class, n int) []byte {
	e.dev.Meter().Add(c, int64(n))
	return e.spare.take(n)
}

// Add implements Sink.
func (a *attempt) Add(kind Kind, tag, source, offset int, data []byte) error {
	a.gate.RLock()
	defer a.gate.RUnlock()
	switch {
	case a.closed:
		return ErrClosed
	case source < 0 || source >= a.e.place.Size || offset < 0 || len(data)%4 != 0:
		return fmt.Errorf("fsdp: %d bytes for element %d from rank %d: there is no such part", len(data), offset, source)
	}
	switch kind {
	case Gradient:
		return a.addGradient(tag, source, offset, data)
	case BackupSum:
		return a.addSum(tag, source, offset, data)
	case FillData:
		return a.addFill(tag, source, offset, data)
	case Activation:
		return a.addActivation(tag, source, offset, data)
	}
	return fmt.Errorf("fsdp: data of unknown kind %d from rank %d", kind, source)
}

// Done implements Sink.
func (a *attempt) Done(kind Kind, tag, source, count int) error {
	a.gate.RLock()
	defer a.gate.RUnlock()
	switch {
	case a.closed:
		return ErrClosed
	case source < 0 || source >= a.e.place.Size:
		return fmt.Errorf("fsdp: end of data from rank %d: there is no such rank", source)
	}
	switch kind {
	case Gradient:
		return a.gradientDone(tag, source, count)
	case BackupSum:
		return a.sumDone(tag, source, count)
	case FillData:
		return a.fillDone(tag, source)
	case Activation:
		return a.activationDone(tag, source)
	}
	return fmt.Errorf("fsdp: data of unknown kind %d from rank %d", kind, source)
}

// ErrClosed is returned by a Sink once its attempt is over. Any other error from a Sink is the sender's fault.
var ErrClosed = errors.New("fsdp: the attempt is over")

// partDone records that a missing sum or fill is complete. The caller holds a.mu.
func (a *attempt) partDone() {
	if a.missing--; a.missing == 0 {
		close(a.allWhole)
	}
	a.tellNews()
}

func (a *attempt) tellNews() {
	select {
	case a.news <- struct{}{}:
	default:
	}
}
