// Package patience adapts timeouts to recent response times.
package patience

import (
	"slices"
	"sync"
	"time"
)

const (
	answersKept = 8                // response times remembered
	maxPatience = 20 * time.Second // upper bound on a stretched timeout
)

// Patience remembers how long answers took. Among idle machines, an answer that takes a second means that something is
// broken. Among overloaded ones every answer takes that long, and giving up to try another path would only add load.
type Patience struct {
	mu   sync.Mutex
	took []time.Duration // the latest response times, newest last
}

// Answered records a response time.
func (p *Patience) Answered(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.took = append(p.took, took)
	p.took = p.took[max(0, len(p.took)-answersKept):]
}

// typical returns the median response time, or 0 before the first answer.
func (p *Patience) typical() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.took) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(p.took))[(len(p.took)-1)/2]
}

// Limit returns the given minimum timeout, or a longer one if recent answers were slow.
func (p *Patience) Limit(least time.Duration) time.Duration {
	const times = 4
	return max(least, min(times*p.typical(), maxPatience))
}
