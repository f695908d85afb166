package main

import (
	"slices"
	"strings"
	"sync"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
	"shoal/peer"
	"shoal/report"
	"shoal/status"
)

const (
	viewPause    = 100 * time.Millisecond
	statusEach   = 5 // send the status on every fifth tick
	maxPieces    = 64
	longDownload = time.Second // a shorter one would only make the page flicker
)

// view reports one session to the page. The run's callbacks only record events, and a separate goroutine posts them.
type view struct {
	post    func(message any)
	shared  bool
	workers int
	stop    chan struct{}
	done    sync.WaitGroup

	mu      sync.Mutex
	peer    string
	live    *shoal.Live // nil before this peer is in the run
	at      shoal.Progress
	news    bool   // at has not been posted yet
	state   string // the last state posted
	told    selfMessage
	visible bool
	pieces  [][2]any
	busy    time.Duration // compute time since the last usage message

	download    [2]int64  // see usageMessage
	downloading time.Time // since when
}

func newView(post func(any), shared, visible bool) *view {
	v := &view{post: post, shared: shared, visible: visible, stop: make(chan struct{})}
	v.done.Go(v.postUpdates)
	return v
}

// watch installs the view's callbacks in cfg.
func (v *view) watch(cfg *shoal.Config) {
	cfg.OnSelf = func(id string) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.peer = id
	}
	cfg.OnLive = func(l *shoal.Live) {
		v.mu.Lock()
		v.live, v.workers = l, l.Workers()
		v.mu.Unlock()
		v.self()
		v.setState(waiting, "")
	}
	cfg.OnWait = func(have, want int) { v.setState(waiting, "") }
	cfg.OnLost = func(reason string) { v.setState(reconnecting, reason) }
	cfg.OnNotice = func(text string) { v.post(textMessage{"notice", text}) }
	cfg.OnWork = v.work
	cfg.Progress = func(p shoal.Progress) {
		v.work("", 0, 0) // nobody reports the end of a download that was abandoned
		v.setState(computing, "")
		if p.Step == 0 { // an evaluation before the first step
			return
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.at, v.news = p, true
	}
	cfg.Trace = v.trace
}

// work records how far a download has come. A tab has no other long work.
func (v *view) work(_ string, done, total int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if total != v.download[1] {
		v.downloading = time.Now()
	}
	if v.download = [2]int64{done, total}; done >= total {
		v.download = [2]int64{}
	}
}

// self posts this peer's description if it has changed.
func (v *view) self() {
	v.mu.Lock()
	l := v.live
	now := selfMessage{Type: "self", Peer: v.peer, Workers: v.workers, Shared: v.shared}
	v.mu.Unlock()
	now.Backend, now.Transport = l.Backend(), strings.Join(l.Transports(), ", ")
	v.mu.Lock()
	told := v.told == now
	v.told = now
	v.mu.Unlock()
	if !told {
		v.post(now)
	}
}

// trace records the pieces that moved between peers, and the compute time.
func (v *view) trace(e fsdp.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch e.Kind {
	case fsdp.TraceForward, fsdp.TraceBackward:
		v.busy += e.End - e.Start
		return
	case fsdp.TraceUpdate:
		v.busy += e.End - e.Start
	case fsdp.TraceGather, fsdp.TraceReduce:
	default:
		return
	}
	if v.visible && len(v.pieces) < maxPieces {
		v.pieces = append(v.pieces, [2]any{string(e.Kind), e.Unit})
	}
}

// setState posts a state if it has changed.
func (v *view) setState(state, reason string) {
	v.mu.Lock()
	told := v.state == state
	v.state = state
	v.mu.Unlock()
	if !told {
		v.post(stateMessage{Type: "state", State: state, Reason: text.Line(reason)})
	}
}

// show records whether the page is visible.
func (v *view) show(visible bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.visible, v.pieces = visible, nil
}

// postUpdates posts changes until close is called.
func (v *view) postUpdates() {
	t := time.NewTicker(viewPause)
	defer t.Stop()
	since := time.Now()
	for round := 1; ; round++ {
		v.progress()
		if round%statusEach == 0 {
			v.status(time.Since(since))
			since = time.Now()
		}
		select {
		case <-v.stop:
			v.progress()
			return
		case <-t.C:
		}
	}
}

// progress posts the last step and the pieces, if there are new ones.
func (v *view) progress() {
	v.mu.Lock()
	p, news, pieces := v.at, v.news, v.pieces
	v.news, v.pieces = false, nil
	v.mu.Unlock()
	if news {
		v.post(progressMessage{"progress", p.Step, p.Steps, report.Number(p.Loss), p.Samples,
			p.Elapsed.Milliseconds(), p.Peers})
	}
	if len(pieces) > 0 {
		v.post(piecesMessage{"pieces", pieces})
	}
}

// status posts the run's status and this peer's usage. took is the time since the last call.
func (v *view) status(took time.Duration) {
	usage := usageMessage{Type: "usage", Program: sysinfo.RSS()}
	v.mu.Lock()
	live, busy, state := v.live, v.busy, v.state
	v.busy = 0
	if time.Since(v.downloading) >= longDownload {
		usage.Download = v.download
	}
	v.mu.Unlock()
	usage.Sent, usage.Received = peer.BrowserTraffic()
	if live == nil { // the largest download comes before joining
		v.post(usage)
		return
	}
	v.self()
	s := live.Status()
	v.post(statusMessage{"status", s})
	if took > 0 {
		usage.Cores = min(1, busy.Seconds()/took.Seconds()) * float64(v.workers)
	}
	usage.Memory, usage.Samples = live.Memory(), live.Computed()
	v.post(usage)
	if state == computing && s.Stuck != "" {
		v.setState(waiting, s.Stuck)
	}
	if state == waiting && s.Stuck == "" && hasIsland(&s) { // the first Progress comes only when the round ends
		v.setState(computing, "")
	}
}

// hasIsland reports whether this peer is computing an island.
func hasIsland(s *shoal.Status) bool {
	return s.Islands != nil && slices.ContainsFunc(s.Islands.Devices, func(d status.Device) bool {
		return d.Peer == s.Peer && d.Island > 0
	})
}

// close ends the goroutine. It must be called once.
func (v *view) close() {
	close(v.stop)
	v.done.Wait()
}

// links returns links to the run through its last known members.
func (v *view) links() []string {
	v.mu.Lock()
	live := v.live
	v.mu.Unlock()
	if live == nil {
		return nil
	}
	return live.Links()
}

// joined reports whether this peer got into the run.
func (v *view) joined() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.live != nil
}
