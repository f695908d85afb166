// Package workers shares out the pieces of an op to goroutines. It is a package of its own since the race detector, which would slow
// down the rest of kernel/cpu for nothing, must see how they wait for each other.
package workers

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Pool runs pieces of an op on several goroutines: the caller's own and helpers that live until Stop. Pieces are taken
// one by one, so a helper that wakes late (the machine is busy) delays nobody: the caller does its share.
type Pool struct {
	size     int // goroutines, the caller included
	patience time.Duration
	helpers  []*helper
	running  sync.WaitGroup
	round    atomic.Int64 // how many ops were split; below 0 it ends the helpers

	// The op. Who has taken a piece may read these, and they stay until it is done; see share.
	task   Task
	total  int
	piece  int     // items of a piece
	shares []share // by worker
	undone atomic.Int64
	done   chan struct{} // capacity 1: gets one when undone is 0, and may have one of an op before
}

// Task is an op with its arguments, of which a pool does piece by piece: items lo to hi. worker < size tells which scratch
// memory it may use.
type Task interface{ Do(worker, lo, hi int) }

// TaskFunc is a Task that is a function.
type TaskFunc func(worker, lo, hi int)

// Do implements Task.
func (f TaskFunc) Do(worker, lo, hi int) { f(worker, lo, hi) }

// patience is how long whoever waits for another one looks again and again before it sleeps: to wake a thread takes about
// as long as a small op, and in a step one op follows another.
const patience = 100 * time.Microsecond

// helper is a goroutine that works, looks for the next op for a while, and sleeps.
type helper struct {
	sleeps atomic.Bool
	wake   chan struct{} // capacity 1: has one after sleeps was taken back
}

// share is what a worker begins with. In op after op it is the same part of a batch, which is still in that core's cache.
//
// Both numbers are one word, so that whoever takes a piece takes it of the op that runs, however long before it has come to
// look: after an op none is left, and the next one's are there only once all else about it is known.
type share struct {
	left atomic.Uint64 // number of the next piece, and in the upper half that behind the last one
	_    [7]uint64     // a cache line of its own
}

func (s *share) set(next, end int) { s.left.Store(uint64(end)<<32 | uint64(next)) }

// take is the number of the next piece, if any is left.
func (s *share) take() (int, bool) {
	left := s.left.Add(1) - 1
	return int(uint32(left)), uint32(left) < uint32(left>>32)
}

// New makes a pool of size goroutines, the caller's included. Stop ends the others.
func New(size int) *Pool {
	p := &Pool{size: size, patience: patience, shares: make([]share, size), done: make(chan struct{}, 1)}
	if runtime.GOMAXPROCS(0) < size {
		p.patience = 0 // looking would take a core from those who work
	}
	for w := 1; w < size; w++ {
		h := &helper{wake: make(chan struct{}, 1)}
		p.helpers = append(p.helpers, h)
		p.running.Go(func() {
			for round := h.next(p, 0); round >= 0; round = h.next(p, round) {
				p.work(w)
			}
		})
	}
	return p
}

// next waits for another round than last.
func (h *helper) next(p *Pool, last int64) int64 {
	if p.look(func() bool { return p.round.Load() != last }) {
		return p.round.Load()
	}
	h.sleeps.Store(true)
	if p.round.Load() == last || !h.sleeps.CompareAndSwap(true, false) {
		<-h.wake
	}
	return p.round.Load()
}

// look waits for a moment until there is something.
func (p *Pool) look(there func() bool) bool {
	for start := time.Now(); !there(); {
		if time.Since(start) >= p.patience {
			return false
		}
	}
	return true
}

// wake wakes n helpers, as far as they sleep.
func (p *Pool) wake(n int) {
	for _, h := range p.helpers[:min(n, len(p.helpers))] {
		if h.sleeps.CompareAndSwap(true, false) {
			h.wake <- struct{}{}
		}
	}
}

// Size is the number of goroutines, the caller's included.
func (p *Pool) Size() int { return p.size }

// Stop ends the helpers and waits for them.
func (p *Pool) Stop() {
	p.round.Store(-1)
	p.wake(len(p.helpers))
	p.helpers = nil
	p.running.Wait()
}

// Split does pieces of 0..total of at least about grain each, and returns when all are done.
func (p *Pool) Split(total, grain int, t Task) {
	pieces := min(total/max(grain, 1), 4*p.size)
	if p.size == 1 || pieces < 2 {
		if total > 0 {
			t.Do(0, 0, total)
		}
		return
	}
	p.task, p.total, p.piece = t, total, (total+pieces-1)/pieces
	pieces = (total + p.piece - 1) / p.piece
	p.undone.Store(int64(pieces))
	for w := range p.shares {
		p.shares[w].set(pieces*w/p.size, pieces*(w+1)/p.size)
	}
	p.round.Add(1)
	p.wake(pieces - 1)
	p.work(0)
	if !p.look(func() bool { return p.undone.Load() == 0 }) {
		for p.undone.Load() > 0 {
			<-p.done
		}
	}
}

// work does pieces until none is left: first the worker's own share, then what others have not begun.
func (p *Pool) work(worker int) {
	for i := range p.shares {
		s := &p.shares[(worker+i)%p.size]
		for n, ok := s.take(); ok; n, ok = s.take() {
			lo := n * p.piece
			p.task.Do(worker, lo, min(lo+p.piece, p.total))
			if p.undone.Add(-1) > 0 {
				continue
			}
			select {
			case p.done <- struct{}{}:
			default:
			}
		}
	}
}
