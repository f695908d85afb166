package swarm

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/patience"
	"shoal/internal/place"
	"shoal/internal/sysinfo"
	"shoal/swarm/codec"
	"shoal/swarm/member"
	"shoal/swarm/wire"
)

// Types used by the log; see packages member and wire.
type (
	Offer     = wire.Offer
	Heir      = wire.Heir
	Member    = member.Member
	View      = member.View
	Entry     = member.Entry
	EntryKind = member.EntryKind
	Decision  = member.Decision
	Saved     = member.Saved
	Attempt   = member.Attempt
	Blame     = member.Blame
	Ban       = member.Ban
)

// These values say whether a member is an heir. An heir keeps the final parameters if all the members that asked for
// them have gone.
const (
	NoIdea  = wire.NoIdea
	NoHeir  = wire.NoHeir
	IsAHeir = wire.IsAHeir
)

// How an attempt may end.
const (
	EntryCommit = member.EntryCommit
	EntryRetry  = member.EntryRetry
	EntryDone   = member.EntryDone
	EntryStop   = member.EntryStop
	EntryView   = member.EntryView
	EntryLate   = member.EntryLate

	EntryRestore = member.EntryRestore
)

// Contact is a member of a run, known from a link.
type Contact struct {
	Peer  string
	Addrs []string

	Fingerprint string `cbor:",omitempty"` // of its kernels; set only by Daemons
}

// Config configures a Node. It must not be modified after Start.
type Config struct {
	Transport Transport
	Log       *slog.Logger // nil: silent

	RunID, Secret string   // from the link; the creator generates them
	GuestSecret   string   // if set, its holders may call Describe and Daemons, but can't join
	Offer         Offer    // what this peer brings
	Contact       *Contact // the member that a joiner asks first; nil for the creator

	Peers   int           // creator only: how many members the first view needs, including the creator
	Exact   bool          // creator: admit only peers with the same kernel fingerprint
	Run     []byte        // creator: the run's description, for Describe; at most 1 MiB
	Ranges  []place.Range // creator: what the model is cut into
	Backups int           // creator: backups per range, or place.All
	Saved   *Saved        // creator: the checkpoint to resume from, or nil
	Bans    []Ban         // creator: those of an earlier start

	// Decide runs on the leader and decides how an attempt ends; see member.Config. It must be a pure function.
	Decide func(run, prev []byte, work []int64, readies [][]byte) Decision
	// Judge, Loads, Standby, Room, Legs and Lacks are passed on to member.Config.
	Judge   func(Attempt) Decision
	Loads   func(run, prev []byte, work []int64) []int64
	Standby bool
	Room    place.Room
	Legs    func(owner []int) map[int]string
	Lacks   func(peers []place.Peer, m place.Map) (rank int, words string)
	// History, if set, answers other members' calls to Node.History. A reply may have at most 8 MiB.
	// It may be called from any goroutine.
	History func(ask []byte) []byte
	// OnWait, if set, is called when the members change. It gets their count, and the count that the first view needs.
	// It must not block.
	OnWait func(have, want int)
	// OnStuck, if set, is called with a one-line reason when the run gets stuck, and with "" when it resumes. It must
	// not block.
	OnStuck func(reason string)
	// OnStalled, if set, is called with a one-line reason when a run that isn't stuck has made no step for 20 s, and
	// again each time the delay doubles. It must not block.
	OnStalled func(reason string)

	Packing string        // compression of tensor data: "auto" (default), "on" or "off"
	Tick    time.Duration // length of the log's tick; default Tick
	Timing  member.Timing // in ticks; default member.LAN()
	// LastResort is advice for the user, added to messages when part of the model has no holder left.
	LastResort string
}

// Short abbreviates a peer id the way this package's messages do.
func Short(peer string) string { return member.Short(peer) }

// RefusedError says why the run didn't admit this peer.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "the run refused this peer: " + e.Reason }

// StoppedError says why the run ended early for this peer.
type StoppedError struct {
	Peer   string // the peer concerned, or ""
	Rank   int    // that peer's rank, or -1
	Reason string // one line for the user
	Local  bool   // this peer gave up by itself, for example because it can't reach anybody
	Gone   bool   // this peer was removed, and the run continues without it
	Banned bool   // this peer was at fault and may not join again
}

func (e *StoppedError) Error() string { return e.Reason }

// ErrDone is returned by Next once the run is over, ErrLeft once this member has left it, and ErrClosed by everything
// after Close.
var (
	ErrDone   = errors.New("swarm: the run is over")
	ErrLeft   = errors.New("swarm: this peer has left the run")
	ErrClosed = errors.New("swarm: the node is closed")
)

// Tick is the default for Config.Tick.
const Tick = 100 * time.Millisecond

const (
	closeWait = 4 * time.Second        // for the others to take over, when this member leaves
	doneWait  = 8 * time.Second        // for the others to learn that the run is done; outlasts the failure detector
	flushWait = 500 * time.Millisecond // for queued messages to be sent
	inboxSize = 256                    // messages received but not yet handled
)

// Node is this peer's part in a run. Its methods are safe for concurrent use, but the cycle of Begin, collectives,
// Ready and Next is meant to run in one goroutine.
type Node struct {
	cfg      Config
	id       uint64 // member id
	exchange *exchange

	// Owned by the loop.
	core   *member.Core
	links  map[uint64]*controlLink
	joins  map[uint64]chan *wire.Control // pending admissions, by member id
	stuck  string                        // why the run can't continue, or ""
	stall  stall
	ballot ballot // see Recover

	inbox      chan *wire.Control // messages from members, with From verified
	calls      chan func()        // to run in the loop
	handshakes chan struct{}      // limits concurrent handshakes
	patience   patience.Patience
	ctx        context.Context // cancelled to stop all goroutines
	stop       context.CancelFunc
	tasks      sync.WaitGroup  // tracks all goroutines; only n.begin, a running task or Start may add to it
	life       context.Context // see Context
	end        context.CancelCauseFunc
	close      sync.Once
	finished   chan struct{} // closed by the loop: everybody knows that the run is over
	left       chan struct{} // closed by the loop: see Left
	stays      chan struct{} // closed by the loop: see Staying

	known          atomic.Pointer[roster]
	doing          atomic.Pointer[phase]
	untimed        atomic.Uint64 // see Untimed
	heard          sync.Map      // the peers passed to Heard since the last tick
	sent, received atomic.Int64  // bytes of control streams

	mu       sync.Mutex
	closed   bool
	change   chan struct{}                // closed and replaced when anything below changes
	view     *View                        // the last view returned by View or Next
	entries  []Entry                      // not yet returned by View or Next
	fence    uint64                       // the caller's current attempt
	done     bool                         // the EntryDone entry has been returned, or is queued in entries
	away     bool                         // this member has left
	deserted bool                         // this member has left, and nobody stayed
	err      error                        // StoppedError, or why the node can't go on
	conns    map[uint64]map[net.Conn]bool // streams to reset when a member is removed, by member id
}

// roster is an immutable summary of the log, which the loop publishes for other goroutines.
type roster struct {
	members    map[uint64]Member
	bans       []Ban
	run        []byte
	applied    uint64 // log index
	generation uint64
	leader     Member // zero if unknown
}

// phase is what the caller is doing.
type phase struct {
	name string
	unit int
}

// Start creates a run, or joins one and returns once this peer is admitted. It returns a *RefusedError if the peer is
// refused, and ErrDone if the run is over.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	packing, err := codec.ParsePacking(cfg.Packing)
	if err != nil {
		return nil, fmt.Errorf("swarm: Config.Packing: %w", err)
	}
	mc := member.Config{Decide: cfg.Decide, Judge: cfg.Judge, Loads: cfg.Loads, Standby: cfg.Standby, Room: cfg.Room,
		Legs: cfg.Legs, Lacks: cfg.Lacks, Timing: cfg.Timing, LastResort: cfg.LastResort, Log: cfg.Log}
	if cfg.Contact == nil {
		mc.ID = newMemberID()
		self := Member{ID: mc.ID, Peer: cfg.Transport.Self(), Addrs: addrsOf(cfg.Transport), Offer: cfg.Offer}
		mc.Genesis = member.Genesis{Self: self, Peers: cfg.Peers, Exact: cfg.Exact, Run: cfg.Run, Ranges: cfg.Ranges,
			Backups: cfg.Backups, Saved: cfg.Saved, Bans: cfg.Bans}
	} else if mc.ID, mc.Snapshot, err = join(ctx, &cfg); err != nil {
		return nil, err
	}
	core, err := member.New(mc)
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, id: mc.ID, core: core,
		links: map[uint64]*controlLink{}, joins: map[uint64]chan *wire.Control{},
		inbox: make(chan *wire.Control, inboxSize), calls: make(chan func()),
		handshakes: make(chan struct{}, maxHandshakes),
		finished:   make(chan struct{}), left: make(chan struct{}),
		stays: make(chan struct{}), change: make(chan struct{}),
		conns: map[uint64]map[net.Conn]bool{},
	}
	n.doing.Store(&phase{unit: -1})
	n.ctx, n.stop = context.WithCancel(context.Background())
	n.life, n.end = context.WithCancelCause(n.ctx)
	n.exchange, err = newExchange(exchangeConfig{Transport: cfg.Transport, Run: cfg.RunID, Self: n.id, Packing: packing,
		Log: cfg.Log, Patience: &n.patience})
	if err != nil {
		return nil, err
	}
	n.exchange.setGeneration(core.Generation())
	n.flush()
	n.tasks.Go(n.loop)
	cfg.Transport.Handle(wire.ControlProtocol, n.handleControl)
	return n, nil
}

func (c *Config) validate() error {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Tick == 0 {
		c.Tick = Tick
	}
	if c.Packing == "" {
		c.Packing = "auto"
	}
	switch {
	case c.Transport == nil:
		return errors.New("swarm: Config.Transport is missing")
	case c.RunID == "" || len(c.RunID) > wire.MaxRunID:
		return fmt.Errorf("swarm: Config.RunID has %d bytes, must be 1 to %d", len(c.RunID), wire.MaxRunID)
	case len(c.Secret) > wire.MaxText:
		return fmt.Errorf("swarm: Config.Secret has %d bytes, at most %d", len(c.Secret), wire.MaxText)
	case c.Tick < 0:
		return fmt.Errorf("swarm: Config.Tick is %v, must be positive", c.Tick)
	}
	return nil
}

func newMemberID() uint64 {
	var b [8]byte
	for {
		rand.Read(b[:])
		if id := binary.LittleEndian.Uint64(b[:]); member.ValidID(id) {
			return id
		}
	}
}

func addrsOf(t Transport) []string {
	addrs := t.Addrs()
	return addrs[:min(len(addrs), wire.MaxAddrs)]
}

// View waits for the next view that includes this member, and returns the entry that began it, with Entry.View set.
// Call it after Start, and after a Restore that left this member out of the view.
func (n *Node) View(ctx context.Context) (Entry, error) {
	for {
		e, err := n.take(ctx)
		if err != nil || e.View != nil && e.View.Rank >= 0 {
			return e, err
		}
	}
}

// Ready tells the leader that this member has finished its current attempt. payload may be up to 4 MiB and must not be
// modified afterwards.
func (n *Node) Ready(payload []byte) error {
	n.mu.Lock()
	fence, err := n.fence, n.err
	n.mu.Unlock()
	if err != nil {
		return err
	}
	if fence == 0 {
		return errNoView
	}
	if !n.call(func() { err = n.core.SetReady(fence, payload) }) {
		return ErrClosed
	}
	return err
}

// Next waits for the entry that ends the current attempt. It returns each entry once, in log order. After the last one
// it returns a *StoppedError, ErrDone or ErrLeft. The entry is read-only.
func (n *Node) Next(ctx context.Context) (Entry, error) {
	n.mu.Lock()
	viewed := n.view != nil
	n.mu.Unlock()
	if !viewed {
		return Entry{}, errNoView
	}
	e, err := n.take(ctx)
	if now := n.known.Load(); now.leader.ID == n.id && len(now.members) > 1 {
		sysinfo.Yield() // the others are waiting for this entry, which is still on its way out
	}
	return e, err
}

// take waits for this member's next entry and makes it the caller's current one.
func (n *Node) take(ctx context.Context) (e Entry, err error) {
	err = n.await(ctx, func() bool {
		if len(n.entries) == 0 {
			return false
		}
		e, n.entries = n.entries[0], n.entries[1:]
		n.fence = e.Fence
		if e.View != nil {
			n.view = e.View
		}
		return true
	})
	return e, err
}

// await waits until the callback returns true or the run ends for this member. The callback runs with the lock held.
func (n *Node) await(ctx context.Context, got func() bool) error {
	for {
		n.mu.Lock()
		ok, err, change := got(), n.err, n.change
		if err == nil && n.done {
			err = ErrDone
		}
		if err == nil && n.away {
			err = ErrLeft
		}
		if err == nil && n.closed {
			err = ErrClosed
		}
		n.mu.Unlock()
		if ok {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-change:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// update runs f with the lock held and wakes await.
func (n *Node) update(f func()) {
	n.mu.Lock()
	f()
	close(n.change)
	n.change = make(chan struct{})
	n.mu.Unlock()
}

// Context returns a context that ends when the node is closed, or when the run fails, with Err as the cause.
func (n *Node) Context() context.Context { return n.life }

// Err returns why the run ended early, or nil.
func (n *Node) Err() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// Members returns all current members, including this one, in no particular order.
func (n *Node) Members() []Member {
	var list []Member
	for _, m := range n.known.Load().members {
		list = append(list, m)
	}
	return list
}

// Run returns the description of the run that this node is in.
func (n *Node) Run() []byte { return n.known.Load().run }

// SetSaved names the newest checkpoint that this member can read in full, or "" for none. The run can go back to it if
// part of the model has no holder left.
func (n *Node) SetSaved(name string) { n.call(func() { n.core.SetSaved(name) }) }

// SetPhase records what the caller is doing, so that the others can see what delays the run. The phase "reduce" means
// waiting for the gradients of unit. The call is cheap.
func (n *Node) SetPhase(name string, unit int) { n.doing.Store(&phase{name, unit}) }

// Untimed reports progress on work outside the steps, such as the evaluation. Such work has no deadline as long as
// Untimed is called regularly. The call is cheap.
func (n *Node) Untimed() { n.untimed.Add(1) }

// Prepared announces that this member can begin its first attempt, and waits until the rest of the view can too.
// Call it if some members may be slow to get ready. Otherwise tensors may reach a member before it reads them. On a
// slow link they delay heartbeats without counting as a sign of life, so a healthy member could look dead.
func (n *Node) Prepared(ctx context.Context) error {
	n.SetPhase(member.PhaseStart, -1)
	for {
		all := false
		if n.call(func() { all = n.core.Prepared() }); all {
			return nil
		}
		select {
		case <-time.After(n.cfg.Tick):
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.ctx.Done():
			return context.Cause(n.ctx)
		}
	}
}

// Heard records that one of the caller's own streams received bytes from a peer. This counts as a sign of life. The
// call is cheap.
func (n *Node) Heard(peer string) { n.heard.LoadOrStore(peer, true) }

// Leave asks the others to take over this member's ranges and continue without it. They show the reason to their users.
// Leave returns at once; wait on Left for the result.
func (n *Node) Leave(reason string) { n.call(func() { n.core.Leave(reason) }) }

// LeaveOrStay is like Leave. But if all the other daemons are leaving too, this member stays after all, so that the
// caller can save the run. The returned channel is then closed.
func (n *Node) LeaveOrStay(reason string) (stays <-chan struct{}) {
	n.call(func() { n.core.LeaveOrStay(reason) })
	return n.stays
}

// Stay tells all members that the run is about to pause.
func (n *Node) Stay() { n.call(n.core.Stay) }

// Staying returns a channel that is closed once any member has called Stay, or stays after LeaveOrStay.
func (n *Node) Staying() <-chan struct{} { return n.stays }

// Left returns a channel that is closed once this member has left and nothing depends on it.
func (n *Node) Left() <-chan struct{} { return n.left }

// Deserted reports whether this member has left and all the others have left or died too.
func (n *Node) Deserted() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.deserted
}

// Close shuts the node down and waits for its goroutines. It may be called twice.
//
// If the run is done, Close waits up to 8 s for the others to learn that. Before the first view it waits up to 4 s for
// them to remove this member. In the middle of a run it doesn't wait, and the others treat this member as dead unless
// it has already left.
func (n *Node) Close() error {
	n.close.Do(func() {
		n.mu.Lock()
		wait := closeWait
		switch {
		case n.done:
			wait = doneWait
		case n.view != nil:
			wait = 0
		}
		n.mu.Unlock()
		if wait > 0 {
			n.Leave("its process ended")
		}
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-n.finished:
		case <-n.left:
		case <-timer.C:
		}
		n.cfg.Transport.Handle(wire.ControlProtocol, nil)
		n.call(n.finishLinks)
		n.update(func() { n.closed = true })
		n.awaitLinks()
		n.stop()
		n.exchange.close()
		n.tasks.Wait()
	})
	return nil
}
