package session

import (
	"strings"
	"sync"
	"time"
)

// timeForSaving is the largest share of the time that checkpoints by the clock may take, as its reciprocal.
const timeForSaving = 20

// saveClock says when a checkpoint is due by the clock (docs/internals/protocol.md, rule 53). Only the leader's is
// asked, but every member keeps one, so that a new leader goes on where the old one stopped.
type saveClock struct {
	say func(string)

	mu          sync.Mutex
	every, told time.Duration // what the starter wants, and the interval that the user knows
	cost, copy  time.Duration // what the last checkpoint took to write, and to copy to this peer
	copying     bool
	last        time.Time
}

// start starts the clock, unless it is running or every is 0.
func (c *saveClock) start(every time.Duration, say func(string)) {
	c.mu.Lock()
	first := c.every == 0 && every > 0
	if first {
		c.say, c.every, c.told, c.last = say, every, every, time.Now()
	}
	c.mu.Unlock()
	if first {
		say("saving a checkpoint every " + shortTime(every))
	}
}

func (c *saveClock) interval() time.Duration { return max(c.every, timeForSaving*(c.cost+c.copy)) }

func (c *saveClock) due() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.every > 0 && !c.copying && time.Since(c.last) >= c.interval()
}

// called records that the log has called for a checkpoint.
func (c *saveClock) called() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = time.Now()
}

// took records for how long a checkpoint has kept the run from training.
func (c *saveClock) took(cost time.Duration) { c.change(func() { c.cost = cost }) }

// hold keeps checkpoints from being due until resume is called. That time adds to their cost.
func (c *saveClock) hold() (resume func()) {
	began := time.Now()
	var late *time.Timer
	c.change(func() {
		c.copying = true
		if c.every == 0 {
			return
		}
		late = time.AfterFunc(c.told/2, func() { // a first copy may take many intervals, and the user must know that
			c.change(func() {
				if c.copying {
					c.copy = max(c.copy, time.Since(began))
					late.Reset(c.interval() / 2)
				}
			})
		})
	})
	return func() {
		c.change(func() {
			if c.copying, c.copy = false, time.Since(began); late != nil {
				late.Stop()
			}
		})
	}
}

// change calls f under the lock, and tells the user if the interval is no longer about what they know.
func (c *saveClock) change(f func()) {
	c.mu.Lock()
	f()
	// With some room, so that the user isn't told after every checkpoint.
	tell := c.every
	if c.interval() > c.every {
		tell = (c.interval()*3/2 + time.Second - 1).Truncate(time.Second)
	}
	if c.every == 0 || c.interval() <= c.told && tell > c.told/2 {
		c.mu.Unlock()
		return
	}
	c.told = tell
	line := "saving a checkpoint every " + shortTime(c.told)
	if c.told > c.every {
		line += " or sooner, since one takes " + shortTime((c.cost + c.copy).Truncate(time.Millisecond))
	}
	c.mu.Unlock()
	c.say(line)
}

// shortTime formats d as flags take it, without the units that are zero at its end.
func shortTime(d time.Duration) string {
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}
