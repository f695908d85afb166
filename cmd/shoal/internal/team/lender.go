package team

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/text"
	"shoal/peer"
	"shoal/report"
)

const (
	// The pause between two questions doubles from askSoon to askLate.
	askSoon = 2 * time.Second
	askLate = 10 * time.Second
	// askInRun is that pause while the lender works.
	askInRun = 30 * time.Second

	// The pause before another try at a start that has failed doubles from retrySoon to retryLate.
	retrySoon = 15 * time.Second
	retryLate = time.Hour

	checkEvery = time.Second     // between two looks at the limits
	cutOff     = time.Minute     // a worker that hears nothing for this long has lost its run
	stuckLimit = 2 * time.Minute // how long a lender stays in a run that can't go on

	waiting = "waiting for a run"
)

// A Lender works for one run after another.
type Lender struct {
	Hours       Hours
	Memory      int64  // bytes that Used may reach
	MaxDownload int64  // bytes that it may receive for one run, over all its starts; 0 means any amount
	Folder      string // keeps those counts for the next process; may be empty

	Ask  func(context.Context) (*Announcement, error)
	Join func(context.Context, *Job) error // takes part in a run, and returns nil if that has finished
	Used func() int64                      // the memory that this process needs now
	Room func() int64                      // the bytes that its cache can hold
	Say  func(line string)                 // is never called concurrently

	doing    atomic.Value // a string
	received map[string]int64
	last     attempt
}

// attempt is what has come of the start that the lender has joined last.
type attempt struct {
	start string
	why   string // what to say instead of joining it; empty if nothing speaks against that
	pause time.Duration
	until time.Time // when why ends; zero for never
}

// A Job is one stay in a run.
type Job struct {
	Announcement
	status   atomic.Pointer[func() shoal.Status]
	received atomic.Int64
	limit    int64
	leave    context.CancelCauseFunc
}

// Joined tells the lender how to watch the run.
func (j *Job) Joined(status func() shoal.Status) { j.status.Store(&status) }

// Received counts bytes of the run. It may be called from any goroutine.
func (j *Job) Received(bytes int) {
	if j.received.Add(int64(bytes)) >= j.limit && j.limit > 0 {
		j.leave(reason{why: usedUp(j.limit)})
	}
}

func usedUp(limit int64) string {
	return "it has used up the " + report.Bytes(limit) + " of --max-download"
}

// Title names the run in a log.
func (a *Announcement) Title() string { return fmt.Sprintf("%.60q", text.Line(a.Name)) }

// reason is why a lender leaves a run by itself.
type reason struct {
	why   string
	final bool // it won't join this start again
}

func (r reason) Error() string { return r.why }

// Doing says what the lender does, or why it does nothing. It may be called from any goroutine.
func (l *Lender) Doing() string {
	if doing, ok := l.doing.Load().(string); ok {
		return doing
	}
	return waiting
}

// tell logs each state once, however long it lasts.
func (l *Lender) tell(doing string) {
	if l.doing.Swap(doing) != doing {
		l.Say(doing)
	}
}

// Run lends until ctx ends. Its only error is ErrEnded.
func (l *Lender) Run(ctx context.Context) error {
	l.received = map[string]int64{}
	for pause := askSoon; ; pause = min(2*pause, askLate) {
		a, why, err := l.look(ctx)
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil:
			return nil
		case why != "":
			l.tell(why)
		default:
			if err := l.work(ctx, a); err != nil {
				return err
			}
			pause = askSoon
		}
		if !sleep(ctx, pause) {
			return nil
		}
	}
}

// look returns a run to join, or else why there is none.
func (l *Lender) look(ctx context.Context) (a *Announcement, why string, err error) {
	if !l.Hours.include(time.Now()) {
		return nil, "resting until " + clock(l.Hours.from) + ", as --hours says", nil
	}
	switch a, err = l.Ask(ctx); {
	case errors.Is(err, ErrEnded):
		return nil, "", err
	case errors.Is(err, errNoRun):
		return nil, waiting, nil
	case err != nil:
		return nil, waiting + "; " + text.Line(err.Error()), nil
	case a.Start == l.last.start && l.last.why != "" && (l.last.until.IsZero() || time.Now().Before(l.last.until)):
		return nil, l.last.why, nil
	}
	if why := l.objection(a); why != "" {
		return nil, "skipping " + a.Title() + ": " + why, nil
	}
	return a, "", nil
}

// objection returns why a run is beyond the limits, or "". Whether the memory will do shows only when joining.
func (l *Lender) objection(a *Announcement) string {
	switch {
	case a.Finished:
		return "it has finished"
	case l.MaxDownload > 0 && a.Download > l.MaxDownload:
		return fmt.Sprintf("it needs a download of %s, and --max-download is %s", report.Bytes(a.Download),
			report.Bytes(l.MaxDownload))
	case l.MaxDownload > 0 && l.count(a) >= l.MaxDownload:
		return usedUp(l.MaxDownload)
	case a.Download > l.Room():
		return "its " + report.Bytes(a.Download) + " don't fit the cache: make room on that disk, or use --cache DIR"
	}
	return ""
}

// work stays in a run until that ends, or a limit is reached.
func (l *Lender) work(ctx context.Context, a *Announcement) error {
	line := "joining " + a.Title()
	if by := text.Line(a.By); by != "" {
		line += " by " + by
	}
	if about := text.Line(a.About); about != "" {
		line += ": " + about
	}
	l.tell(line)
	running, leave := context.WithCancelCause(ctx)
	j := &Job{Announcement: *a, limit: l.MaxDownload, leave: leave}
	j.received.Store(l.count(a))
	var watching sync.WaitGroup
	var stuck atomic.Bool
	watching.Go(func() { l.watchLimits(running, j, &stuck) })
	watching.Go(func() { l.watchOwner(running, j, &stuck) })
	began := time.Now()
	err := l.Join(running, j)
	cause := context.Cause(running)
	leave(nil)
	watching.Wait()
	l.store(a, j.received.Load(), err == nil)
	if errors.Is(cause, ErrEnded) {
		return ErrEnded
	}
	if ctx.Err() == nil {
		l.conclude(j, err, cause, time.Since(began))
	}
	return nil
}

// conclude says how a stay has ended, and decides when to try that start again.
func (l *Lender) conclude(j *Job, err, cause error, took time.Duration) {
	pause := retrySoon
	if l.last.start == j.Start && took < retryLate {
		pause = min(max(2*l.last.pause, retrySoon), retryLate)
	}
	l.last = attempt{start: j.Start, why: waiting, pause: pause, until: time.Now().Add(pause)}
	paused, _ := errors.AsType[*shoal.PausedError](err)
	switch own, left := errors.AsType[reason](cause); {
	case err == nil:
		l.last.until = time.Time{}
		l.tell(j.Title() + " has finished")
	case left:
		if l.last = (attempt{start: j.Start}); own.final {
			l.last.why = "skipping " + j.Title() + ": " + own.why
		}
		l.tell("left " + j.Title() + ": " + own.why)
	case paused != nil && !paused.Left:
		l.tell(fmt.Sprintf("%s is paused after step %d of %d", j.Title(), paused.Step, paused.Steps))
	default:
		l.last.why = "skipping " + j.Title() + " for now: " + text.Line(err.Error())
		l.tell(l.last.why)
	}
}

// watchLimits ends a job when the hours are over, the memory is exceeded, or the run has been stuck for long.
func (l *Lender) watchLimits(ctx context.Context, j *Job, stuck *atomic.Bool) {
	moved, heard, bytes := time.Now(), time.Now(), j.received.Load()
	for seconds := 1; sleep(ctx, checkEvery); seconds++ {
		now, status := time.Now(), j.status.Load()
		if n := j.received.Load(); n != bytes || status == nil {
			heard, bytes = now, n
		}
		// A worker has no log that could tell it.
		stuck.Store(status != nil && ((*status)().Stuck != "" || j.Islands && now.Sub(heard) >= cutOff))
		if !stuck.Load() {
			moved = now
		}
		switch {
		case !l.Hours.include(now):
			j.leave(reason{why: "--hours end at " + clock(l.Hours.to)})
		case l.Used() > l.Memory:
			j.leave(reason{why: "it takes more than the " + report.Bytes(l.Memory) + " of --memory", final: true})
		case now.Sub(moved) >= stuckLimit:
			j.leave(reason{why: "it is stuck or out of reach"})
		case seconds%60 == 0: // for the case of a power cut
			l.store(&j.Announcement, bytes, false)
		}
	}
}

// watchOwner ends a job when the link has ended, or when its run is stuck and the owner has begun another.
func (l *Lender) watchOwner(ctx context.Context, j *Job, stuck *atomic.Bool) {
	for asked := time.Now(); sleep(ctx, askSoon); {
		if since := time.Since(asked); since < askLate || since < askInRun && !stuck.Load() {
			continue
		}
		a, err := l.Ask(ctx)
		if asked = time.Now(); errors.Is(err, ErrEnded) {
			j.leave(err)
		} else if err == nil && stuck.Load() && j.replacedBy(a) {
			j.leave(reason{why: "it is stuck, and the owner has started again"})
		}
	}
}

// replacedBy reports whether a stuck job should make way for a. If the owner has resumed the same run, a member stays:
// the two starts decide which joins the other (docs/internals/protocol.md, rule 56).
func (j *Job) replacedBy(a *Announcement) bool {
	return runOf(a) != runOf(&j.Announcement) || j.Islands && a.Start != j.Start
}

// runOf identifies a run over all its starts.
func runOf(a *Announcement) string {
	link, _ := peer.ParseLink(a.Link) // Ask has checked it
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(link.Run)))
}

// count returns the bytes that a run has cost so far.
func (l *Lender) count(a *Announcement) int64 {
	n, ok := l.received[runOf(a)]
	if !ok && l.Folder != "" {
		stored, _ := os.ReadFile(filepath.Join(l.Folder, runOf(a))) // a new run has none
		n, _ = strconv.ParseInt(strings.TrimSpace(string(stored)), 10, 64)
	}
	return max(n, 0)
}

// store records that count. If the disk fails, it lasts only as long as this process.
func (l *Lender) store(a *Announcement, bytes int64, finished bool) {
	if l.MaxDownload == 0 {
		return
	}
	l.received[runOf(a)] = bytes
	switch file := filepath.Join(l.Folder, runOf(a)); {
	case l.Folder == "":
	case finished:
		os.Remove(file)
	case os.MkdirAll(l.Folder, 0o700) == nil:
		durable.Write(file, fmt.Appendln(nil, bytes), 0o600)
	}
}
