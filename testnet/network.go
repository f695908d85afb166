package testnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"shoal"
)

// fate is the state of a peer's process.
type fate int

const (
	running fate = iota
	stopped      // by SIGSTOP
	leaving      // was told to leave
	killed
	ended // exited on its own, after its report or because the run finished without it
)

// peerState is a process and everything it has reported.
type peerState struct {
	*process
	fate     fate
	stops    int  // how often it was stopped
	thaws    bool // the current stop is temporary
	id, link string
	report   *shoal.Report
	paused   *pausedEvent
	standing Standing
	seen     time.Time // when standing arrived
	commits  []commit
	ahead    []*stepEvent // see show
	began    time.Time    // when it was started
	by       *peerState   // the peer whose link it used; nil for the first peer
	due      time.Time    // deadline for leaving; zero if there is none
}

// commit is a step that a peer knows to be final.
type commit struct {
	step    int   // from 1
	samples int64 // this peer's running total
	wall    int64 // Unix time in nanoseconds
}

// peerEvent is an event and its sender.
type peerEvent struct {
	peer int // from 0
	event
}

// network manages the processes of one run. Only the goroutine that calls pump touches it. The goroutines that read
// from the processes use its channels.
type network struct {
	cfg  Config
	file string // run file for the first peer

	peers    []*peerState
	events   chan peerEvent
	gone     chan *process // gets each process that has exited
	done     chan struct{} // closed when nobody listens any more
	finish   sync.Once
	watchers sync.WaitGroup // goroutines that send on the gone channel
	later    []timed

	injections []*injection
	holding    string       // the point that hold is waiting for a peer to reach
	blamed     []blameEvent // in order of arrival
	late       error        // errors from processes that had already sent their report
	lost       []*peerState // peers that failed after the last step
	changed    time.Time    // when a peer was last started or signalled
	step       int          // the latest step that any peer committed
	shown      int          // the order of the latest event passed to cfg.Progress
}

// timed is a scheduled action.
type timed struct {
	at time.Time
	do func() error
}

func newNetwork(cfg Config, file string) *network {
	return &network{cfg: cfg, file: file, events: make(chan peerEvent), gone: make(chan *process),
		done: make(chan struct{})}
}

// begin starts the initial peers.
func (n *network) begin(ctx context.Context) error {
	up := []string{"up", n.file, "--peers", strconv.Itoa(n.cfg.all())}
	up = append(up, "--out", cmp.Or(n.cfg.Out, "none"))
	if n.cfg.Resume {
		up = append(up, "--resume")
	}
	if _, err := n.start(up...); err != nil {
		return err
	}
	if err := n.pump(ctx, func() bool { return n.peers[0].link != "" }); err != nil {
		return err
	}
	for len(n.peers) < n.cfg.all() {
		if _, err := n.join(); err != nil {
			return err
		}
	}
	return nil
}

// join starts a peer that joins by a running peer's link.
func (n *network) join() (*peerState, error) {
	by := cmp.Or(n.entryPeer(), n.peers[0])
	args := []string{"join", by.link}
	if n.cfg.browser(len(n.peers)) {
		args[0] = "tab"
	} else if d := n.cfg.RunFile.Data; d.Source == "images" || n.cfg.RunFile.Model.From != "" {
		// Decoding images and tokenizing are slow, so only the first peer does them.
		args = append(args, "--cache", filepath.Join(filepath.Dir(n.file), "chunks"))
	} else {
		for _, path := range d.Paths() {
			args = append(args, "--data", d.Source+":"+path)
		}
	}
	if n.cfg.Out != "" && !n.cfg.browser(len(n.peers)) {
		args = append(args, "--heir", n.cfg.Out)
	}
	p, err := n.start(args...)
	if err == nil {
		p.by = by
	}
	return p, err
}

// entryPeer returns a running peer that has a link, or nil.
func (n *network) entryPeer() *peerState {
	if i := slices.IndexFunc(n.peers, func(p *peerState) bool { return p.fate == running && p.link != "" }); i >= 0 {
		return n.peers[i]
	}
	return nil
}

// joinAgain replaces p, which could not join because the peer in its link was already gone.
func (n *network) joinAgain(p *peerState) error {
	p.fate = ended
	next, err := n.join()
	for _, h := range n.injections {
		if err == nil && h.victim == p {
			h.victim = next
		}
	}
	return err
}

// start starts the next peer. args begins with the subcommand: up, join or tab.
func (n *network) start(args ...string) (*peerState, error) {
	i := len(n.peers)
	args = append(args, "--memory", fmt.Sprintf("%dMiB", n.cfg.memory(i)), "--cores", strconv.Itoa(n.cfg.cores(i)))
	if n.cfg.browser(i) {
		args = append(args, "--dist", n.cfg.Dist,
			"--profile", filepath.Join(filepath.Dir(n.file), fmt.Sprintf("tab-%d", i+1)))
	} else {
		args = append(args, "--child", "--listen", "127.0.0.1:0", "--device", n.cfg.device(i))
		if n.cfg.Checkpoint != "" {
			args = append(args, "--checkpoint", n.cfg.Checkpoint)
		}
		if n.cfg.Kernel != "" {
			args = append(args, "--kernel", n.cfg.Kernel)
		}
	}
	if factor := max(n.cfg.Slow[i+1], n.cfg.pace); factor > 0 {
		args = append(args, "--slow", strconv.FormatFloat(factor, 'g', -1, 64))
	}
	for _, point := range n.pauses(i + 1) {
		args = append(args, "--pause", point)
	}
	if n.cfg.Verbose != nil {
		args = append(args, "--verbose")
	}
	began := time.Now()
	n.changed = began
	p, err := start(i+1, n.cfg.Program, args, n.cfg.Verbose, func(e event) {
		select {
		case n.events <- peerEvent{i, e}:
		case <-n.done:
		}
	})
	if err != nil {
		return nil, err
	}
	s := &peerState{process: p, began: began}
	n.peers = append(n.peers, s)
	n.watchers.Go(func() {
		<-p.exited
		select {
		case n.gone <- p:
		case <-n.done:
		}
	})
	if n.cfg.OnStart != nil {
		n.cfg.OnStart(p.peer, p.cmd.Process.Pid)
	}
	return s, nil
}

// pump handles events until the condition holds or all peers have exited. All waiting for events happens here.
func (n *network) pump(ctx context.Context, until func() bool) error {
	for !until() && !n.over() {
		if err := n.handleNext(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pumpFor is pump with a time limit. It reports whether the condition holds.
func (n *network) pumpFor(ctx context.Context, limit time.Duration, until func() bool) (bool, error) {
	end := time.Now().Add(limit)
	n.after(limit, func() error { return nil })
	err := n.pump(ctx, func() bool { return until() || !time.Now().Before(end) })
	return err == nil && until(), err
}

// handleNext waits for one event, process exit or timer, and handles it.
func (n *network) handleNext(ctx context.Context) error {
	moment := time.NewTimer(time.Hour)
	defer moment.Stop()
	if len(n.later) > 0 {
		moment.Reset(time.Until(n.later[0].at))
	}
	select {
	case t := <-n.events:
		return n.handleEvent(t)
	case p := <-n.gone:
		return n.exited(n.peers[p.peer-1])
	case <-moment.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for len(n.later) > 0 && !time.Now().Before(n.later[0].at) {
		next := n.later[0]
		n.later = n.later[1:]
		if err := next.do(); err != nil {
			return err
		}
	}
	return nil
}

// after schedules an action for pump to run.
func (n *network) after(wait time.Duration, do func() error) {
	n.later = append(n.later, timed{time.Now().Add(wait), do})
	slices.SortStableFunc(n.later, func(a, b timed) int { return a.at.Compare(b.at) })
}

// over reports whether no peer is left that could finish the run. A peer that is stopped temporarily still counts,
// unless the run has finished without it.
func (n *network) over() bool {
	done := slices.ContainsFunc(n.peers, func(p *peerState) bool { return p.fate == ended && p.report != nil })
	return len(n.peers) > 0 && !slices.ContainsFunc(n.peers, func(p *peerState) bool {
		return p.fate == running || p.fate == leaving || p.fate == stopped && p.thaws && !done
	})
}

// alive returns the peers that are in the run or about to join it.
func (n *network) alive() (list []*peerState) {
	for _, p := range n.peers {
		if p.fate == running {
			list = append(list, p)
		}
	}
	return list
}

// speaker returns the peer whose progress is shown: the first running peer, preferably one that was never stopped. It
// returns nil if no peer is running.
func (n *network) speaker() *peerState {
	alive := n.alive()
	if len(alive) == 0 {
		return nil
	}
	return alive[max(0, slices.IndexFunc(alive, func(p *peerState) bool { return p.stops == 0 }))]
}

// handleEvent handles an event.
func (n *network) handleEvent(t peerEvent) error {
	p := n.peers[t.peer]
	if t.Notice != "" && n.cfg.Verbose != nil {
		fmt.Fprintf(n.cfg.Verbose, "peer %d: notice: %s\n", p.peer, t.Notice)
	}
	switch e := t.event; {
	case e.Paused != nil:
		p.paused = e.Paused
	case e.Report != nil:
		p.report = e.Report
	case e.Self != "":
		p.id = e.Self
	case e.Link != "":
		p.link = e.Link
	case e.Blame != nil:
		n.blamed = append(n.blamed, *e.Blame)
	case e.View != nil:
		p.standing, p.seen = *e.View, time.Now()
		if len(n.lost) > 0 && e.View.Stuck != "" {
			return n.failed(n.lost[0])
		}
	case e.At != nil:
		return n.reached(p, e.At)
	case e.History != nil && n.cfg.OnHistory != nil && n.shown == 0:
		n.cfg.OnHistory(*e.History)
	case e.Step != nil:
		return n.stepped(p, e.Step)
	case p == n.speaker() && e.Notice != "" && n.cfg.OnNotice != nil:
		n.cfg.OnNotice(e.Notice)
	case p == n.speaker() && e.Work != nil && n.cfg.OnWork != nil:
		n.cfg.OnWork(e.Work.What, e.Work.Done, e.Work.Total)
	case p == n.speaker() && e.Wait != nil && n.cfg.OnWait != nil:
		n.cfg.OnWait(e.Wait.Have, e.Wait.Want)
	}
	return nil
}

// stepped records a peer's progress.
func (n *network) stepped(p *peerState, e *stepEvent) error {
	if e.Phase == shoal.Training {
		p.commits = append(p.commits, commit{e.Step, e.Samples, e.Wall})
		n.step = max(n.step, e.Step)
	}
	n.show(p, e)
	return n.joins()
}

// exited handles the exit of a process. An exit caused by an injected fault is not an error.
func (n *network) exited(p *peerState) error {
	was := p.fate
	p.due = time.Time{}
	switch err, sudden := p.failure(); {
	case was == killed:
	case was == leaving:
		p.fate = ended
	case p.report != nil:
		p.fate = ended
		n.late = errors.Join(n.late, err)
		n.after(stragglers, n.endStragglers)
	case (p.stops > 0 || p.peer > n.cfg.all()) && n.step >= n.cfg.RunFile.Train.Steps:
		p.fate = ended
		n.notice("peer %d arrived after the run was over", p.peer)
	case p.stops > 0:
		p.fate = ended
		n.late = cmp.Or(n.late, fmt.Errorf("%w (it had been stopped, and did not come back)", err))
	case !sudden && p.by != nil && p.by.fate != running && len(p.commits) == 0 && n.entryPeer() != nil:
		n.notice("peer %d had the link of peer %d, which was gone: another joins instead", p.peer, p.by.peer)
		return n.joinAgain(p)
	case n.step >= n.cfg.RunFile.Train.Steps:
		return n.lose(p)
	default:
		return n.failed(p)
	}
	return nil
}

// lose records that a peer failed after the last step. The others keep running, since they may finish without it.
func (n *network) lose(p *peerState) error {
	p.fate = ended
	n.lost = append(n.lost, p)
	if slices.ContainsFunc(n.peers, func(q *peerState) bool { return q.fate == running || q.report != nil }) {
		return nil
	}
	return n.failed(n.lost[0])
}

// reportLost sends a notice for each peer that failed after the last step.
func (n *network) reportLost() {
	for _, p := range n.lost {
		n.notice("%s", strings.TrimPrefix(p.why().Error(), "testnet: "))
	}
}

// stragglers is how long stopped peers and late joiners may keep running after the run is over.
const stragglers = 15 * time.Second

// endStragglers kills the peers that are still looking for the finished run.
func (n *network) endStragglers() error {
	for _, p := range n.peers {
		if p.fate == running && p.report == nil && (p.stops > 0 || p.peer > n.cfg.all()) {
			p.fate = killed
			p.kill()
			n.notice("peer %d arrived after the run was over", p.peer)
		}
	}
	return nil
}

func (n *network) notice(format string, args ...any) {
	if n.cfg.OnNotice != nil {
		n.cfg.OnNotice(fmt.Sprintf(format, args...))
	}
}

// failed stops all processes and returns the root cause of p's failure. A process that died suddenly is the likeliest
// cause. Next comes the peer that the others blame, even if they exited before it did.
func (n *network) failed(p *peerState) error {
	n.stop()
	cause, sudden := p.failure()
	if blamed := n.fault(); blamed != nil && !sudden {
		cause = blamed
	}
	if cause == nil {
		cause = p.why()
	}
	for _, q := range n.peers {
		if err, s := q.failure(); s && !sudden {
			cause, sudden = err, true
		}
	}
	return cause
}

// why returns the reason for a process's unexpected exit.
func (p *peerState) why() error {
	if err, _ := p.failure(); err != nil {
		return err
	}
	return fmt.Errorf("testnet: peer %d (pid %d) ended before the run was done", p.peer, p.cmd.Process.Pid)
}

// fault returns an error for the peer that the others blame for ending the run, or nil. It skips peers that n killed.
func (n *network) fault() error {
	for _, b := range n.blamed {
		i := slices.IndexFunc(n.peers, func(p *peerState) bool { return p.id == b.Peer })
		if i >= 0 && n.peers[i].fate != killed {
			return fmt.Errorf("testnet: peer %d (pid %d) %s", i+1, n.peers[i].cmd.Process.Pid, b.What)
		}
	}
	return nil
}

// stop ends all processes and waits for them. It may be called twice.
func (n *network) stop() {
	n.finish.Do(func() { close(n.done) })
	var all sync.WaitGroup
	for _, p := range n.peers {
		all.Go(p.process.stop)
	}
	all.Wait()
	n.watchers.Wait()
}

// agreed checks that all reports have the same state hash and returns the one from the peer that ran longest.
func (n *network) agreed() (*shoal.Report, error) {
	var best *peerState
	for _, p := range n.peers {
		if p.report != nil && (best == nil || p.report.WallSeconds > best.report.WallSeconds) {
			best = p
		}
	}
	if best == nil {
		return nil, errors.New("testnet: no peer is left to report how the run ended")
	}
	for _, p := range n.peers {
		if p.report != nil && p.report.StateHash != best.report.StateHash {
			return nil, fmt.Errorf("testnet: peer %d ended with state %s, peer %d with %s",
				p.peer, p.report.StateHash, best.peer, best.report.StateHash)
		}
	}
	return best.report, nil
}
