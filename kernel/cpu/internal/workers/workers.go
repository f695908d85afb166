// Package workers runs the pieces of an op on a pool of goroutines. It is a separate package so that the race detector
// can check its synchronisation without slowing down the rest of kernel/cpu.
package workers

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Pool runs the pieces of an op on the caller's goroutine and on helper goroutines that live until Stop. Workers claim
// pieces one at a time, so a helper that wakes late causes no delay: the others do its share.
type Pool struct {
	size     int // goroutines, the caller included
	patience time.Duration
	helpers  []*helper
	running  sync.WaitGroup
	round    atomic.Int64 // counts the ops split so far; a negative value stops the helpers

	// The current op. A worker may read these fields once it has claimed a piece; see share.
	task   Task
	total  int
	piece  int     // items per piece
	shares []share // by worker
	undone atomic.Int64
	done   chan struct{} // capacity 1; signalled when undone reaches 0, and may hold a stale signal
}

// Task is an op with its arguments. Do computes items lo to hi. worker is less than the pool's size and selects the
// scratch memory to use.
type Task interface{ Do(worker, lo, hi int) }

// TaskFunc adapts a function to Task.
type TaskFunc func(worker, lo, hi int)

// Do implements Task.
func (f TaskFunc) Do(worker, lo, hi int) { f(worker, lo, hi) }

// patience is how long a waiting goroutine spins before it sleeps. Waking a thread takes about as long as a small op,
// and the ops of a step follow each other closely.
const patience = 100 * time.Microsecond

// helper is a goroutine that works, spins briefly for the next op, and then sleeps.
type helper struct {
	sleeps atomic.Bool
	wake   chan struct{} // capacity 1; Pool.wake signals it after clearing sleeps
}

// share is the range of pieces that a worker starts with. It covers the same part of a batch in every op, so the data
// is still in that core's cache.
//
// Both ends of the range are in one word, so even a very late worker can only claim a piece of the current op. After an
// op no pieces are left, and the next op's pieces are published only once its other fields are set.
type share struct {
	left atomic.Uint64 // low half: the next piece; high half: the end of the range
	_    [7]uint64     // pads to a cache line
}

func (s *share) set(next, end int) { s.left.Store(uint64(end)<<32 | uint64(next)) }

// take claims the next piece, if any is left.
func (s *share) take() (int, bool) {
	left := s.left.Add(1) - 1
	return int(uint32(left)), uint32(left) < uint32(left>>32)
}

// New makes a pool of size goroutines, the caller's included. Stop ends the others.
func New(size int) *Pool {
	p := &Pool{size: size, patience: patience, shares: make([]share, size), done: make(chan struct{}, 1)}
	if runtime.GOMAXPROCS(0) < size {
		p.patience = 0 // spinning would take a core from a busy worker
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

// next waits until the round differs from last, and returns it.
func (h *helper) next(p *Pool, last int64) int64 {
	if p.spin(func() bool { return p.round.Load() != last }) {
		return p.round.Load()
	}
	h.sleeps.Store(true)
	if p.round.Load() == last || !h.sleeps.CompareAndSwap(true, false) {
		<-h.wake
	}
	return p.round.Load()
}

// spin polls ready for up to p.patience, and reports whether it became true.
func (p *Pool) spin(ready func() bool) bool {
	for start := time.Now(); !ready(); {
		if time.Since(start) >= p.patience {
			return false
		}
	}
	return true
}

// wake wakes the first n helpers if they are asleep.
func (p *Pool) wake(n int) {
	for _, h := range p.helpers[:min(n, len(p.helpers))] {
		if h.sleeps.CompareAndSwap(true, false) {
			h.wake <- struct{}{}
		}
	}
}

// Size returns the number of goroutines, the caller's included.
func (p *Pool) Size() int { return p.size }

// Stop ends the helpers and waits for them.
func (p *Pool) Stop() {
	p.round.Store(-1)
	p.wake(len(p.helpers))
	p.helpers = nil
	p.running.Wait()
}

// Split runs t on 0..total in pieces of roughly grain items or more, and returns when all are done.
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
	if !p.spin(func() bool { return p.undone.Load() == 0 }) {
		for p.undone.Load() > 0 {
			<-p.done
		}
	}
}

// work runs pieces until none is left. It starts with the worker's own share, then steals from the others.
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
