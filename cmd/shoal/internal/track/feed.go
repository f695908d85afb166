package track

import (
	"fmt"
	"sync"
	"time"
)

// sink is a place to log to. After an error, it is opened again.
type sink interface {
	// open finds or creates the run. It returns the run's location for the user, and what is logged there already.
	open(*run) (where string, logged marks, err error)
	write([]point) error
	finish(Result) error
}

// marks holds the last step of each series.
type marks map[string]int

// advance records a step and reports whether it is new.
func (m marks) advance(series string, step int) bool {
	if last, ok := m[series]; ok && step <= last {
		return false
	}
	m[series] = step
	return true
}

const (
	flushEvery = time.Second
	maxBackoff = 30 * time.Second
	quietWait  = 3 * time.Second // a longer wait at the end is explained to the user
)

// feed passes points to a sink in the background.
type feed struct {
	name   string
	sink   sink
	notice func(string)
	every  time.Duration
	keep   bool // keep the points that were logged, because the sink's run may be deleted and made again
	result chan Result
	done   chan struct{}

	mu    sync.Mutex
	queue []point

	// Only serve's goroutine uses these fields.
	where  string
	sent   int   // points at the start of the queue that are logged
	logged marks // nil while the sink isn't open
}

func newFeed(name string, s sink, notice func(string)) *feed {
	return &feed{name: name, sink: s, notice: notice, every: flushEvery,
		result: make(chan Result, 1), done: make(chan struct{})}
}

func (f *feed) add(p point) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = append(f.queue, p)
}

// serve flushes the queue regularly until the result arrives.
func (f *feed) serve(r *run) {
	defer close(f.done)
	for pause, failing := f.every, false; ; {
		err := f.flush(r)
		switch {
		case err != nil && !failing:
			f.notice(fmt.Sprintf("logging to %s has stopped, but training continues: %v", f.name, err))
		case err == nil && failing:
			f.notice(fmt.Sprintf("logging to %s has caught up", f.name))
		}
		if failing = err != nil; failing {
			pause = min(2*pause, maxBackoff)
		} else {
			pause = f.every
		}
		select {
		case <-time.After(pause):
		case result := <-f.result:
			f.finish(r, result)
			return
		}
	}
}

func (f *feed) finish(r *run, result Result) {
	if err := f.flush(r); err != nil {
		f.notice(fmt.Sprintf("%s lacks the last steps of this run: %v", f.name, err))
	} else if err := f.sink.finish(result); err != nil {
		f.notice(fmt.Sprintf("%s has every step, but not the whole result: %v", f.name, err))
	}
}

// flush writes the queued points that the sink doesn't have yet.
func (f *feed) flush(r *run) error {
	if err := f.open(r); err != nil {
		return err
	}
	f.mu.Lock()
	queued := f.queue[f.sent:]
	f.mu.Unlock()
	var points []point
	for _, p := range queued {
		if f.logged.advance(p.series, p.step) {
			points = append(points, p)
		}
	}
	if err := f.sink.write(points); err != nil {
		f.logged = nil // some points may have arrived, so ask again
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sent += len(queued); !f.keep {
		f.queue, f.sent = f.queue[f.sent:], 0
	}
	return nil
}

func (f *feed) open(r *run) error {
	if f.logged != nil {
		return nil
	}
	where, logged, err := f.sink.open(r)
	if err != nil {
		return err
	}
	if where != f.where {
		f.sent = 0
		f.notice(fmt.Sprintf("logging to %s: %s", f.name, where))
	}
	f.where, f.logged = where, logged
	return nil
}

// wait blocks until serve has returned.
func (f *feed) wait() {
	select {
	case <-f.done:
	case <-time.After(quietWait):
		f.notice(fmt.Sprintf("waiting for %s to take the rest (press Ctrl-C to quit without it)", f.name))
		<-f.done
	}
}
