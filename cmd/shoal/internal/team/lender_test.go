package team

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"shoal"
)

// world is a lender's surroundings, in virtual time.
type world struct {
	*Lender
	t      *testing.T
	run    atomic.Pointer[Announcement] // what the owner announces
	job    atomic.Pointer[Job]          // the run that the lender is in
	end    chan error                   // ends that
	ended  atomic.Bool                  // the link
	stuck  atomic.Bool
	used   atomic.Int64
	asked  atomic.Int64
	joined atomic.Int64
	result chan error

	mu  sync.Mutex
	log []string
}

func newWorld(t *testing.T, l *Lender) *world {
	w := &world{Lender: l, t: t, end: make(chan error), result: make(chan error, 1)}
	l.Memory, l.Used, l.Room = 1<<30, w.used.Load, func() int64 { return 1 << 30 }
	l.Say = func(line string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.log = append(w.log, line)
	}
	l.Ask = func(context.Context) (*Announcement, error) {
		if w.asked.Add(1); w.ended.Load() {
			return nil, ErrEnded
		} else if a := w.run.Load(); a != nil {
			return a, nil
		}
		return nil, errNoRun
	}
	l.Join = func(ctx context.Context, j *Job) error {
		w.joined.Add(1)
		w.job.Store(j)
		defer w.job.Store(nil)
		j.Joined(func() shoal.Status {
			return shoal.Status{RunID: j.Start, Stuck: map[bool]string{true: "no majority"}[w.stuck.Load()]}
		})
		select {
		case err := <-w.end:
			return err
		case <-ctx.Done():
			return &shoal.PausedError{Left: true}
		}
	}
	go func() { w.result <- l.Run(t.Context()) }()
	return w
}

// after lets time pass, and checks which start the lender is in then.
func (w *world) after(d time.Duration, want string) {
	w.t.Helper()
	<-time.After(d)
	synctest.Wait()
	got := ""
	if j := w.job.Load(); j != nil {
		got = j.Start
	}
	if got != want {
		w.t.Fatalf("at %v it is in start %q, want %q; its log is %q", time.Now(), got, want, w.log)
	}
}

// saidOnce checks that exactly one line of the log contains text.
func (w *world) saidOnce(text string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Count(strings.Join(w.log, "\n"), text) != 1 {
		w.t.Errorf("want one line with %q in %q", text, w.log)
	}
}

func TestFinishedRunIsNotJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, over := newWorld(t, new(Lender)), offer("a", "1")
		over.Finished = true
		w.run.Store(over)
		w.after(time.Hour, "")
		w.saidOnce(`skipping "a": it has finished`)
		w.run.Store(offer("b", "2"))
		w.after(askLate, "2")
		w.end <- nil // but the owner goes on announcing it
		w.after(3*time.Hour, "")
		w.saidOnce(`"b" has finished`)
		if w.joined.Load() != 1 || w.Doing() != waiting {
			t.Errorf("it has joined %d times, and is %s", w.joined.Load(), w.Doing())
		}
	})
}

func TestLenderWaitsThroughAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, new(Lender))
		w.run.Store(offer("a", "1"))
		w.after(askLate, "1")
		w.run.Store(nil)
		w.end <- &shoal.PausedError{Step: 4, Steps: 9}
		w.after(time.Hour, "")
		w.saidOnce(`"a" is paused after step 4 of 9`)
		if n := w.asked.Load(); n > int64(time.Hour/askLate)+5 {
			t.Errorf("%d questions in an hour", n)
		}
		w.run.Store(offer("a", "2"))
		w.after(askLate, "2")
	})
}

func TestEndedLinkEndsTheLender(t *testing.T) {
	for _, run := range []*Announcement{nil, offer("a", "1")} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, new(Lender))
			w.run.Store(run)
			<-time.After(time.Minute)
			w.ended.Store(true)
			w.after(askInRun+askSoon, "")
			if err := <-w.result; !errors.Is(err, ErrEnded) {
				t.Error(err)
			}
		})
	}
}

func TestLenderKeepsItsHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := func(hours int) int { return (60*(time.Now().Hour()+hours) + time.Now().Minute()) % (24 * 60) }
		hours := Hours{in(2), in(5)}
		w := newWorld(t, &Lender{Hours: hours})
		w.run.Store(offer("a", "1"))
		if w.after(2*time.Hour-time.Second, ""); w.asked.Load() > 0 {
			t.Error("it uses the network while it rests")
		}
		w.saidOnce("resting until " + clock(hours.from))
		w.after(askLate+time.Second, "1")
		w.after(3*time.Hour-askLate-time.Second, "1")
		w.after(time.Second+checkEvery, "")
		w.saidOnce(`left "a": --hours end at ` + clock(hours.to))
		w.after(21*time.Hour+askLate, "1")
	})
}

func TestDownloadLimitCoversAllStarts(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w, large := newWorld(t, &Lender{MaxDownload: 1000, Folder: dir}), offer("large", "0")
		large.Download = 1001
		w.run.Store(large)
		w.after(time.Hour, "")
		w.saidOnce("--max-download is 1000 B")
		w.run.Store(offer("a", "1"))
		w.after(askLate, "1")
		w.job.Load().Received(600)
		w.end <- &shoal.PausedError{}
		synctest.Wait()
	})
	synctest.Test(t, func(t *testing.T) { // after a reboot
		w := newWorld(t, &Lender{MaxDownload: 1000, Folder: dir})
		w.run.Store(offer("a", "2"))
		w.after(askLate, "2")
		w.job.Load().Received(399)
		w.after(time.Second, "2")
		w.job.Load().Received(1)
		w.after(0, "")
		w.run.Store(offer("a", "3"))
		w.after(time.Hour, "")
		w.saidOnce(`skipping "a": it has used up the 1000 B`)
		w.run.Store(offer("b", "4"))
		w.after(askLate, "4")
	})
}

func TestLenderKeepsToMemoryAndCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, large := newWorld(t, new(Lender)), offer("large", "0")
		large.Download = w.Room() + 1
		w.run.Store(large)
		w.after(time.Hour, "")
		w.saidOnce("don't fit the cache")
		w.run.Store(offer("a", "1"))
		w.used.Store(w.Memory)
		w.after(time.Minute, "1")
		w.used.Add(1)
		w.after(checkEvery, "")
		w.used.Store(0)
		w.after(3*time.Hour, "")
		w.saidOnce(`skipping "a": it takes more than the 1.00 GiB of --memory`)
	})
}

func TestLenderLeavesAStuckRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, new(Lender))
		w.run.Store(offer("a", "1"))
		w.after(askLate, "1")
		w.run.Store(offer("b", "2")) // a run that goes on without its owner is finished first
		w.after(time.Hour, "1")
		w.run.Store(offer("a", "resumed"))
		w.stuck.Store(true)
		w.after(time.Minute, "1")
		w.run.Store(offer("b", "2"))
		w.after(askLate+2*askSoon+checkEvery, "2")
		w.run.Store(nil)
		w.after(stuckLimit+checkEvery, "")
		w.saidOnce(`left "b": it is stuck`)

		w.stuck.Store(false)
		islands := offer("c", "3")
		islands.Islands = true
		w.run.Store(islands)
		w.after(askLate, "3")
		for range 20 {
			w.job.Load().Received(1)
			w.after(cutOff/2, "3")
		}
		w.run.Store(nil)
		w.after(cutOff+stuckLimit, "")
	})
}

// Whatever the owner and the runs do, a lender ends up in the run that is announced, and never retries in a hurry.
func TestLenderSchedules(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			w, r, begin, starts := newWorld(t, new(Lender)), rand.New(rand.NewPCG(seed, 0)), time.Now(), int64(0)
			endings := []error{nil, &shoal.PausedError{}, shoal.ErrEnded, errors.New("memory:\x1b[2J\nforged line")}
			for range 40 {
				switch <-time.After(time.Duration(r.Int64N(int64(time.Minute)))); r.IntN(5) {
				case 0:
					starts++
					a := offer(fmt.Sprint("run", r.IntN(3)), fmt.Sprint(starts))
					a.Name, a.By, a.About = "\x1b]0;x\a", "\u202e\r\n", "<b>\u009b31m"
					w.run.Store(a)
				case 1:
					w.run.Store(nil)
				case 2:
					w.stuck.Store(r.IntN(2) == 0)
				default:
					select {
					case w.end <- endings[r.IntN(len(endings))]:
					default:
					}
				}
			}
			if n := w.joined.Load(); n > starts+int64(time.Since(begin)/retrySoon) {
				t.Errorf("seed %d: %d joins for %d starts", seed, n, starts)
			}
			w.run.Store(nil)
			w.stuck.Store(true)
			w.after(stuckLimit+time.Minute, "")
			w.stuck.Store(false)
			w.run.Store(offer("last", "last"))
			w.after(askLate, "last")
			if slices.ContainsFunc(w.log, func(s string) bool { return strings.ContainsAny(s, "\x1b\a\r\n\u202e\u009b") }) {
				t.Errorf("seed %d: control characters in %q", seed, w.log)
			}
		})
	}
}

func TestFailingRunIsTriedLessAndLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, new(Lender))
		w.run.Store(offer("a", "1"))
		for day := time.After(24 * time.Hour); day != nil; {
			select {
			case w.end <- errors.New("it lacks the memory"):
			case <-day:
				day = nil
			}
		}
		if n := w.joined.Load(); n < 24 || n > 32 || w.Doing() != `skipping "a" for now: it lacks the memory` {
			t.Errorf("%d tries in a day, and now it is %s", n, w.Doing())
		}
	})
}
