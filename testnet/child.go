package testnet

import (
	"io"
	"runtime"
	"sync"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/sysinfo"
)

// A child checks its Standing for changes every pollInterval, and sends it at least every sendInterval.
const (
	pollInterval = 100 * time.Millisecond
	sendInterval = time.Second
)

// Child is the peer's side of a testnet. It sends events to the parent and pauses where the parent asks. Every process
// and every browser tab has one.
type Child struct {
	events *Events
	pauses *Pauses
	done   sync.WaitGroup

	mu   sync.Mutex
	live *shoal.Live // nil until this peer has joined the run
	stop chan struct{}
}

// NewChild returns a Child that writes events to out, one line of JSON each. points lists the initial pause points in
// the form ROLE@step:N[:PHASE].
func NewChild(out io.Writer, points []string) (*Child, error) {
	c := &Child{events: NewEvents(out)}
	c.pauses = NewPauses(c.events, c.standing)
	c.pauses.save = c.save
	for _, p := range points {
		if err := c.pauses.Add(p); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Watch sets cfg's callbacks so that the run reports to the parent.
func (c *Child) Watch(cfg *shoal.Config) {
	e := c.events
	cfg.OnSelf, cfg.OnOwnLink, cfg.OnWait, cfg.Progress, cfg.OnNotice = e.Self, e.Link, e.Wait, e.Progress, e.Notice
	cfg.OnLive, cfg.OnHistory, cfg.OnWork = c.begin, e.history, e.work()
	cfg.At = func(p fsdp.Point) { c.pauses.At(p.Step+1, p.Phase) }
}

// Serve executes the parent's commands until its input ends, then releases any pause. The caller should then end the
// run.
func (c *Child) Serve(in io.Reader) { c.pauses.Serve(in) }

// Report sends the run's result.
func (c *Child) Report(r *shoal.Report) error { return c.events.Report(r) }

// Paused tells the parent that the run was paused. Call it before Report.
func (c *Child) Paused(p *shoal.PausedError) { c.events.paused(p) }

// save pauses the run and saves a checkpoint in dir.
func (c *Child) save(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.live != nil {
		c.live.Pause(dir)
	}
}

// Failed tells the parent which peer ended the run, if err names one.
func (c *Child) Failed(err error) { c.events.Failed(err) }

// Close stops the status updates. It may be called twice.
func (c *Child) Close() {
	c.mu.Lock()
	if c.stop != nil {
		close(c.stop)
		c.stop = nil
	}
	c.mu.Unlock()
	c.done.Wait()
}

// begin starts the status updates once the peer has joined the run.
func (c *Child) begin(live *shoal.Live) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live, c.stop = live, make(chan struct{})
	stop := c.stop
	c.done.Go(func() { c.watch(stop) })
}

// watch sends the Standing whenever it changes, and at regular intervals.
func (c *Child) watch(stop chan struct{}) {
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	var last Standing
	var when time.Time
	for {
		if now := c.standing(); !now.Like(&last) || time.Since(when) >= sendInterval {
			last, when = now, time.Now()
			c.events.Standing(now)
		}
		select {
		case <-stop:
			return
		case <-t.C:
		}
	}
}

// standing returns this peer's current status.
func (c *Child) standing() Standing {
	c.mu.Lock()
	live := c.live
	c.mu.Unlock()
	if live == nil {
		return Standing{}
	}
	s := live.Status()
	st := Standing{Self: s.Peer, View: s.View, Leader: s.Leader, Redundancy: s.Redundancy, Wanted: s.Wanted,
		Promise: s.Survives, Stuck: s.Stuck, RSS: sysinfo.RSS(), Streams: s.Streams, Goroutines: runtime.NumGoroutine()}
	for _, m := range s.Members {
		st.Fills += m.ToFill
		if m.Rank >= 0 {
			st.Members = append(st.Members, m.Peer)
		}
		if m.Peer == s.Peer && m.Rank >= 0 {
			st.Owns, st.Holds, st.Filling = m.Owned, m.BackedUp, m.ToFill
		}
	}
	return st
}
