package session

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/swarm"
)

// comm adapts a swarm.Node to fsdp.Comm, because neither package knows the other's types.
type comm struct {
	node *swarm.Node
	next func(*swarm.Node, context.Context) (swarm.Entry, error) // Node.Next, unless a test replaces it

	enter func(v *swarm.View, payload []byte) // called with each new view before the engine sees it
	begun func(ctx context.Context)           // called with each attempt, which ends with ctx

	waits context.Context // if set, Next uses it instead of its own context; see outlast

	restored uint64      // log index of the last Restore
	last     swarm.Entry // the last entry that Next read
}

var _ fsdp.TimedComm = (*comm)(nil)

func (c *comm) Begin(ctx context.Context, fence uint64, sink fsdp.Sink) (context.Context, error) {
	until, err := c.node.Begin(ctx, fence, engineSink{sink})
	if err == nil {
		c.begun(until)
	}
	return until, err
}

func (c *comm) AllGather(ctx context.Context, tag uint32, width int, mine []byte, takes []bool,
	parts [][]byte) (wait, given func() error) {
	return c.node.AllGather(ctx, tag, width, mine, takes, parts)
}

func (c *comm) Give(ctx context.Context, kind fsdp.Kind, tag uint32, parts [][]byte, count int) (wait func() error) {
	return c.node.Give(ctx, giveKinds[kind], tag, parts, count)
}

func (c *comm) SetPhase(phase string, unit int) { c.node.SetPhase(phase, unit) }

func (c *comm) Untimed() { c.node.Untimed() }

func (c *comm) Speed() float64 { return c.node.Speed() }

func (c *comm) InFlight() []time.Duration { return c.node.InFlight() }

func (c *comm) Ready(payload []byte) error { return c.node.Ready(payload) }

func (c *comm) Next(ctx context.Context) (fsdp.Entry, error) {
	e, err := c.next(c.node, cmp.Or(c.waits, ctx))
	if errors.Is(err, swarm.ErrLeft) {
		err = fsdp.ErrLeft
	}
	if err != nil {
		return fsdp.Entry{}, err
	}
	if c.last = e; e.Restored != c.restored {
		return fsdp.Entry{}, fsdp.ErrRestored
	}
	if e.View != nil {
		c.enter(e.View, e.Payload)
	}
	return engineEntry(e), nil
}

// outlast lets Next wait for a while longer once ctx has ended. The caller must call end.
func (c *comm) outlast(ctx context.Context, by time.Duration) (end func() bool) {
	waits, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	c.waits = waits
	return context.AfterFunc(ctx, func() { time.AfterFunc(by, func() { cancel(context.Cause(ctx)) }) })
}

var giveKinds = map[fsdp.Kind]swarm.Kind{
	fsdp.Gradient: swarm.Gradient, fsdp.BackupSum: swarm.BackupSum, fsdp.FillData: swarm.State,
	fsdp.Activation: swarm.Activation,
}

var sinkKinds = map[swarm.Kind]fsdp.Kind{
	swarm.Gradient: fsdp.Gradient, swarm.BackupSum: fsdp.BackupSum, swarm.State: fsdp.FillData,
	swarm.Activation: fsdp.Activation,
}

// engineSink passes the data that a Node receives to the engine.
type engineSink struct{ fsdp.Sink }

func (s engineSink) Add(kind swarm.Kind, tag, source, offset int, data []byte) error {
	return sinkError(s.Sink.Add(sinkKinds[kind], tag, source, offset, data))
}

func (s engineSink) Done(kind swarm.Kind, tag, source, count int) error {
	return sinkError(s.Sink.Done(sinkKinds[kind], tag, source, count))
}

// sinkError translates ErrClosed, so that the sender isn't blamed when the attempt has already ended on this peer.
func sinkError(err error) error {
	if errors.Is(err, fsdp.ErrClosed) {
		return swarm.ErrAttempt
	}
	return err
}

var entryKinds = map[swarm.EntryKind]fsdp.EntryKind{
	swarm.EntryCommit: fsdp.EntryCommit, swarm.EntryRetry: fsdp.EntryRetry, swarm.EntryDone: fsdp.EntryDone,
	swarm.EntryView: fsdp.EntryView, swarm.EntryLate: fsdp.EntryLate,
}

// engineEntry converts a log entry to the engine's type.
func engineEntry(e swarm.Entry) fsdp.Entry {
	to := fsdp.Entry{Fence: e.Fence, Kind: entryKinds[e.Kind], Payload: e.Payload, Work: e.Work}
	for _, f := range e.Fills {
		to.Fills = append(to.Fills, fsdp.Fill{Range: f.Range, To: f.To})
	}
	if v := e.View; v != nil {
		to.View = &fsdp.View{Fence: v.Fence, Rank: v.Rank, Size: len(v.Members),
			Owner: v.Place.Owner, Backups: v.Place.Backups}
		to.View.NoFiles, to.View.Standby = make([]bool, len(v.Members)), v.Standby
		keepers := keepers(v.Members)
		to.View.Exporting, to.View.Spared = len(keepers) > 0, !slices.Contains(keepers, v.Rank)
		to.View.Keepers = keepers
		for r, p := range v.Members {
			to.View.NoFiles[r] = p.Offer.Kind != "daemon"
			if p.Offer.Previews {
				to.View.Viewers = append(to.View.Viewers, r)
			}
		}
	}
	return to
}
