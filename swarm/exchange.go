package swarm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"

	"shoal/internal/patience"
	"shoal/swarm/codec"
	"shoal/swarm/wire"
)

// Kind is the kind of data that Give sends. Its values match wire.Kind.
type Kind uint8

const (
	Gradient  = Kind(wire.KindGradient)  // partial gradients, for owners; the tag is the unit
	BackupSum = Kind(wire.KindBackupSum) // reduced gradients, for backups; the tag is the unit
	State     = Kind(wire.KindState)     // an owner's state, for a new holder; the tag is the range

	Activation = Kind(wire.KindActivation) // for a pipeline's next leg; the tag is the microbatch, leg and direction

	// Deprecated: Use BackupSum.
	Forward = BackupSum
)

func (k Kind) String() string {
	switch k {
	case Gradient:
		return "gradient"
	case BackupSum:
		return "reduced gradient"
	case State:
		return "state"
	case Activation:
		return "activations"
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Sink receives the data that other members send with Give. Its methods may be called concurrently, but never after the
// attempt has ended.
//
// Add is called once per (kind, tag, source, chunk), after the checksum is verified. Done is called once per (kind,
// tag, source), after the last Add. source is the sender's rank, and offset counts 4-byte elements from the start of
// its part. data is valid only during the call. An error is blamed on the source, unless it wraps ErrAttempt.
type Sink interface {
	Add(kind Kind, tag, source, offset int, data []byte) error
	Done(kind Kind, tag, source, count int) error
}

// ErrAttempt is wrapped by a collective's error when its attempt has ended, on this member or on all. Call Next to
// learn how the run continues.
var ErrAttempt = errors.New("swarm: the attempt has ended")

// exchangeMember is another member.
type exchangeMember struct {
	ID    uint64 // member id, one per process
	Peer  string // peer id, authenticated by the transport
	Addrs []string
}

// exchangeConfig configures an exchange. It never changes afterwards.
type exchangeConfig struct {
	Transport Transport
	Run       string // run id
	Self      uint64 // this member's id
	Packing   codec.Packing
	Log       *slog.Logger // nil: silent
	// Patience stretches timeouts when members answer slowly. If it is nil, they stay fixed.
	Patience *patience.Patience
}

func (c *exchangeConfig) validate() error {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Patience == nil {
		c.Patience = &patience.Patience{}
	}
	switch {
	case c.Transport == nil:
		return errors.New("swarm: exchange without a transport")
	case len(c.Run) > wire.MaxRunID:
		return fmt.Errorf("swarm: the run id has %d bytes, at most %d are allowed", len(c.Run), wire.MaxRunID)
	}
	return nil
}

// exchange implements the collectives: each member sends its piece directly to every other. It keeps a link to each
// other member, in the view or not (exchange_link.go), and an attempt maps the view's ranks to these links. Each
// ordered pair of members has up to three long-lived streams, for parameters, gradients and state. A stream has a
// sender goroutine at one end (exchange_send.go) and a reader at the other (exchange_receive.go).
//
// [Note: flow control] The exchange buffers only one chunk per busy stream; a sender's queue points into the caller's
// memory. Gradients are added on arrival, so their stream never waits. A chunk stays unread, and blocks its sender, if
// it belongs to a later attempt or to an all-gather that the receiver hasn't posted. This can't deadlock, because all
// members post their collectives in the same order and each pair has its own streams (docs/internals/protocol.md, rule
// 25).
//
// [Note: once] A part is sent as chunks in offset order. The receiver tracks its progress and acknowledges the complete
// part. When a stream breaks, the sender redials and resends the attempt's unacknowledged parts from the start, and the
// receiver drops the chunks that it already has. So no chunk is lost or added twice (docs/internals/protocol.md, rule
// 4).
//
// [Note: borrowed memory] Senders and readers touch the caller's memory only between enter and leave, which count the
// goroutines inside an attempt. begin, close and a failed wait first end the attempt, so that no goroutine can enter,
// and then wait for the count to reach zero. That is quick, because goroutines inside only copy and never do I/O.
//
// [Note: ends] An attempt ends when the log moves on (advance), when the caller gives up, or on a local error (fail).
// The caller then waits for the log's next entry. If the cause was a member's invalid frame, the log is told.
//
// All methods are safe for concurrent use, but begin and the collectives are meant to be called from one goroutine.
type exchange struct {
	cfg   exchangeConfig
	ctx   context.Context
	stop  context.CancelFunc
	tasks sync.WaitGroup // senders, readers; Add under the lock, while not closed
	count frameCounts

	mu         sync.Mutex
	change     sync.Cond // anything below, or in an attempt or a reader, has changed
	closed     bool
	links      map[uint64]*link // by member id
	past       linkStats        // totals of removed links
	generation uint64           // the log's generation
	fence      uint64           // the log's current attempt
	now        *attempt         // the caller's current attempt; nil before the first begin
	incoming   map[net.Conn]bool
}

// attempt is the state of one try at a step. The exchange's lock guards it.
type attempt struct {
	fence    uint64
	links    []*link // by rank; nil for this member
	sink     Sink
	cancel   context.CancelCauseFunc
	err      error // why it ended; once set, nothing is sent or accepted
	complete bool  // it ended because every member was done with it
	busy     int   // goroutines inside, see [Note: borrowed memory]
	gathers  map[uint32]*gather
	sums     []map[sumKey]*summand // by source
	faults   []int                 // broken frames, by source
	waits    map[collective]int    // number of waiters for each collective
	flights  []flight              // by receiver
	offence  *offence              // the invalid frame that ended it, if any
}

// offence is a frame that breaks the protocol.
type offence struct {
	fence, member uint64
	what          string
}

// newExchange starts serving data streams. close ends its goroutines.
func newExchange(cfg exchangeConfig) (*exchange, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	x := &exchange{cfg: cfg, links: map[uint64]*link{}, incoming: map[net.Conn]bool{}}
	x.change.L = &x.mu
	x.ctx, x.stop = context.WithCancel(context.Background())
	cfg.Transport.Handle(wire.DataProtocol, x.handle)
	return x, nil
}

// begin enters the attempt at fence, which must be later than the previous one. members lists the view in rank order,
// and sink receives incoming data. Pending collectives of the previous attempt fail, and once begin returns, their
// memory and sink are no longer used. The returned context ends with the attempt, with a cause that wraps ErrAttempt.
func (x *exchange) begin(ctx context.Context, fence uint64, members []uint64, sink Sink) (context.Context, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.now
	switch {
	case x.closed:
		return nil, ErrClosed
	case sink == nil:
		return nil, errors.New("swarm: an attempt needs a sink for incoming data")
	case !slices.Contains(members, x.cfg.Self):
		return nil, fmt.Errorf("swarm: attempt %d belongs to a view without this member", fence)
	case old != nil && fence <= old.fence:
		return nil, fmt.Errorf("swarm: attempt %d can't follow attempt %d", fence, old.fence)
	}
	if old != nil {
		x.end(old, ErrAttempt)
		x.drain(old)
	}
	if x.closed {
		return nil, ErrClosed
	}
	a, err := x.newAttempt(fence, members, sink)
	if err != nil {
		return nil, err
	}
	ctx, a.cancel = context.WithCancelCause(ctx)
	x.now = a
	if fence < x.fence {
		x.end(a, ErrAttempt)
	}
	x.change.Broadcast()
	return ctx, nil
}

// newAttempt binds ranks to links. The lock is held.
func (x *exchange) newAttempt(fence uint64, members []uint64, sink Sink) (*attempt, error) {
	n := len(members)
	a := &attempt{fence: fence, sink: sink, links: make([]*link, n), gathers: map[uint32]*gather{},
		sums: make([]map[sumKey]*summand, n), faults: make([]int, n), waits: map[collective]int{},
		flights: make([]flight, n)}
	for r, id := range members {
		a.sums[r] = map[sumKey]*summand{}
		if id == x.cfg.Self {
			continue
		}
		a.links[r] = x.links[id]
		if a.links[r] == nil && fence >= x.fence { // if the log has moved on, the member may be gone already
			return nil, fmt.Errorf("swarm: attempt %d has an unknown member %d", fence, id)
		}
	}
	return a, nil
}

// rank returns the rank of l's member in the attempt's view, or -1.
func (a *attempt) rank(l *link) int { return slices.Index(a.links, l) }

// advance reports that the log has begun the attempt at fence, which ends earlier attempts. complete means that every
// member finished the previous attempt, so everything that this member sent has arrived, acknowledged or not.
func (x *exchange) advance(fence uint64, complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if fence <= x.fence {
		return
	}
	x.fence = fence
	if a := x.now; a != nil && a.fence < fence && a.err == nil {
		a.complete = complete
		x.end(a, ErrAttempt)
	}
	x.change.Broadcast()
}

// abort ends the current attempt with err.
func (x *exchange) abort(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.now != nil {
		x.end(x.now, err)
	}
}

// end marks a as ended because of err, unless it has ended already, and empties the queues. The lock is held.
func (x *exchange) end(a *attempt, err error) {
	if a.err != nil {
		return
	}
	if !errors.Is(err, ErrAttempt) {
		err = fmt.Errorf("%w: %w", ErrAttempt, err)
	}
	a.err = err
	for _, l := range a.links {
		if l != nil {
			l.clear()
		}
	}
	a.cancel(err)
	x.change.Broadcast()
}

// fail logs err and ends the attempt. The lock is held.
func (x *exchange) fail(a *attempt, err error) {
	if a.err == nil {
		x.cfg.Log.Warn("the attempt failed on this peer", "fence", a.fence, "error", err)
	}
	x.end(a, err)
}

// accuse fails the attempt and blames rank for it. The lock is held.
func (x *exchange) accuse(a *attempt, rank int, does string, err error) {
	if a.err == nil {
		a.offence = &offence{a.fence, a.links[rank].to.ID, err.Error()}
	}
	x.fail(a, fmt.Errorf("%s %s: %w", a.name(rank), does, err))
}

// offence returns the invalid frame that ended the caller's attempt, or nil.
func (x *exchange) offence() *offence {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.now == nil {
		return nil
	}
	return x.now.offence
}

// drain waits until all goroutines have left an ended attempt. The lock is held, and released while waiting.
func (x *exchange) drain(a *attempt) {
	for a.busy > 0 {
		x.change.Wait()
	}
}

// enter reports whether the attempt is still running. If so, the caller must call leave. See [Note: borrowed memory].
func (x *exchange) enter(a *attempt) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if a.err != nil {
		return false
	}
	a.busy++
	return true
}

// leave undoes enter. The lock is held.
func (x *exchange) leave(a *attempt) {
	a.busy--
	if a.busy == 0 && a.err != nil {
		x.change.Broadcast()
	}
}

// wait blocks until c is complete or the attempt has ended. If ctx ends first, wait ends the attempt.
func (x *exchange) wait(ctx context.Context, a *attempt, what string, c collective) error {
	defer context.AfterFunc(ctx, x.wake)()
	x.mu.Lock()
	defer x.mu.Unlock()
	a.waits[c]++
	for c.left() > 0 && a.err == nil {
		if err := context.Cause(ctx); err != nil {
			x.end(a, err)
			break
		}
		x.change.Wait()
	}
	if a.waits[c]--; a.waits[c] == 0 {
		delete(a.waits, c)
	}
	if c.left() == 0 {
		return nil
	}
	x.drain(a)
	if _, gives := c.(*scatter); gives && a.complete {
		return nil
	}
	return fmt.Errorf("%s of attempt %d: %w", what, a.fence, a.err)
}

func (x *exchange) wake() {
	x.mu.Lock()
	x.change.Broadcast()
	x.mu.Unlock()
}

// waiting returns the caller's fence and the members that it waits for in a collective. If unit isn't negative, it
// includes the members whose gradient for that unit is missing.
func (x *exchange) waiting(unit int) (fence uint64, ids []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.now
	if a == nil || a.err != nil {
		return 0, nil
	}
	for r, l := range a.links {
		if l != nil && (a.owes(r) || unit >= 0 && !a.gave(r, unit)) {
			ids = append(ids, l.to.ID)
		}
	}
	return a.fence, ids
}

// owes reports whether the caller is waiting for rank r in some collective. The lock is held.
func (a *attempt) owes(r int) bool {
	for c := range a.waits {
		if c.lacks(r) {
			return true
		}
	}
	return false
}

// gave reports whether rank r's gradient for a unit has arrived. The lock is held.
func (a *attempt) gave(r, unit int) bool {
	s := a.sums[r][sumKey{wire.KindGradient, uint32(unit)}]
	return s != nil && s.got == s.part
}

// name names the member of a rank in errors and logs.
func (a *attempt) name(rank int) string {
	m := a.links[rank].to
	return fmt.Sprintf("member %d (rank %d, peer %s)", m.ID, rank, m.Peer)
}

// close ends all collectives and streams and returns when no goroutine of the exchange is left. It may be called twice.
func (x *exchange) close() {
	x.mu.Lock()
	first := !x.closed
	x.closed = true
	if x.now != nil {
		x.end(x.now, ErrClosed)
	}
	var open []net.Conn
	for conn := range x.incoming {
		open = append(open, conn)
	}
	for _, l := range x.links {
		open = append(open, x.cutOff(l)...)
	}
	x.change.Broadcast()
	x.mu.Unlock()
	if first {
		x.cfg.Transport.Handle(wire.DataProtocol, nil)
	}
	x.stop()
	for _, conn := range open {
		conn.Close()
	}
	x.tasks.Wait()
}
