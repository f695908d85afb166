package fsdp

import (
	"context"
	"sync"
)

// Company is a barrier for members that rehearse at the same time. Each member waits where it would in a real step: for
// the others' shards, for their gradients, and for everybody to be ready.
type Company struct {
	mu    sync.Mutex
	moved *sync.Cond
	paces []pace
}

// pace is a member's progress.
type pace struct {
	attempt int
	done    [waypoints]int // how often it has reached each waypoint in this attempt
	gone    bool
}

// waypoint is something that a member does in an attempt, once or several times, always in the same order.
type waypoint int

const (
	gathers waypoint = iota
	gives
	readies
	waypoints
)

// NewCompany returns a barrier for ranks 0 to n-1.
func NewCompany(n int) *Company {
	c := &Company{paces: make([]pace, n)}
	c.moved = sync.NewCond(&c.mu)
	return c
}

func (c *Company) move(rank int, f func(*pace)) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.paces[rank])
	c.moved.Broadcast()
}

// begin records that a member has begun its next attempt.
func (c *Company) begin(rank int) {
	c.move(rank, func(p *pace) { *p = pace{attempt: p.attempt + 1} })
}

// leave stops the others from waiting for a member.
func (c *Company) leave(rank int) { c.move(rank, func(p *pace) { p.gone = true }) }

// reach records that a member has reached a waypoint. wait blocks until the others have come at least as far.
func (c *Company) reach(ctx context.Context, rank int, w waypoint) (wait func() error) {
	var at pace
	c.move(rank, func(p *pace) {
		p.done[w]++
		at = *p
	})
	if c == nil {
		return func() error { return nil }
	}
	return func() error {
		defer context.AfterFunc(ctx, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.moved.Broadcast()
		})()
		c.mu.Lock()
		defer c.mu.Unlock()
		for i := range c.paces {
			for ctx.Err() == nil && !c.paces[i].has(w, &at) {
				c.moved.Wait()
			}
		}
		return context.Cause(ctx)
	}
}

// has reports whether p has caught up with the other pace at waypoint w, or is further along.
func (p *pace) has(w waypoint, at *pace) bool {
	return p.gone || p.attempt > at.attempt || p.attempt == at.attempt && (p.done[w] >= at.done[w] || p.done[readies] > 0)
}
