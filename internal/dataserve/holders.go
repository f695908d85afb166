package dataserve

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	streamsAhead  = 2 // streams per peer for prefetching
	streamsUrgent = 3 // streams per peer when a reader is waiting
	maxHolders    = 256
	minBackoff    = 100 * time.Millisecond // backoff after a holder fails; it doubles with each failure
	maxBackoff    = 5 * time.Second
	haveTTL       = 2 * time.Second  // how long a holder's bitmap is trusted; it may gain chunks
	idleTTL       = 30 * time.Second // how long an idle stream is reused; less than serveIdle
)

// A holder is a peer that may have chunks. Its fields are guarded by Fetcher.mu.
type holder struct {
	Peer
	busy   int       // requests in progress
	idle   []*stream // open streams without a request
	fails  int       // consecutive failures
	after  time.Time // end of the backoff
	doubt  bool      // it has failed since its last good reply or hello
	banned bool      // it sent bad data or refused us
	why    string    // its last error, for messages

	have   []byte    // bitmap of its chunks at haveAt; empty means all
	haveAt time.Time // zero: unknown
}

// mayHave reports whether h is worth asking for chunk i. A negative i means the hashes, which every peer has.
func (h *holder) mayHave(i int, now time.Time) bool {
	return i < 0 || h.haveAt.IsZero() || len(h.have) == 0 || hasBit(h.have, i) || now.Sub(h.haveAt) >= haveTTL
}

// acquire waits for a holder that may have chunk i, and counts a request against it. It gives up at deadline, or at
// once if no holder is left to try. After Persist, an urgent request reports the problem and keeps waiting instead.
func (f *Fetcher) acquire(ctx context.Context, i int, urgent *atomic.Bool, deadline time.Time) (*holder, error) {
	for {
		f.mu.Lock()
		h, wait := f.choose(i, urgent.Load(), time.Now())
		change := f.change
		var err error
		if h == nil && (wait < 0 || !time.Now().Before(deadline)) {
			err = f.unavailable(i)
		}
		f.mu.Unlock()
		if err != nil && i >= 0 && urgent.Load() && f.missing.miss(i, err) {
			deadline, err = time.Now().Add(maxBackoff), nil // new peers may have joined by then
			wait = maxBackoff
		}
		if h != nil || err != nil {
			return h, err
		}
		timer := time.NewTimer(min(wait, max(0, time.Until(deadline))))
		select {
		case <-change:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// choose picks the least busy holder that may have chunk i. If none is available, it returns how long to wait, or -1 if
// waiting won't help. Holders that have failed are a last resort, because they may take seconds to fail again. f.mu
// must be held.
func (f *Fetcher) choose(i int, urgent bool, now time.Time) (best *holder, wait time.Duration) {
	f.updateHolders()
	limit, wait, ties := streamsAhead, -1, 0
	if urgent {
		limit = streamsUrgent
	}
	later := func(t time.Time) {
		if d := max(time.Millisecond, t.Sub(now)); wait < 0 || d < wait {
			wait = d
		}
	}
	var good, doubtful []*holder
	for _, h := range f.holders {
		switch {
		case h.banned:
		case now.Before(h.after):
			later(h.after)
		case !h.mayHave(i, now):
			later(h.haveAt.Add(haveTTL))
		case h.doubt:
			doubtful = append(doubtful, h)
		default:
			good = append(good, h)
		}
	}
	if len(good) == 0 {
		good = doubtful
	} else {
		f.probe(doubtful)
	}
	for _, h := range good {
		switch {
		case h.busy >= limit:
			later(now.Add(maxBackoff)) // or sooner, when a request finishes
		case best == nil || h.busy < best.busy:
			best, ties = h, 1
		case h.busy == best.busy:
			if ties++; rand.IntN(ties) == 0 {
				best = h
			}
		}
	}
	if best != nil {
		best.busy++
	}
	return best, wait
}

// probe sends a hello to each idle holder in list. A holder that answers is used for chunks again. f.mu must be held.
func (f *Fetcher) probe(list []*holder) {
	for _, h := range list {
		if h.busy > 0 || f.closed {
			continue
		}
		h.busy++
		addrs := h.Addrs
		f.tasks.Go(func() {
			defer f.release(h)
			s, err := f.open(f.ctx, h, addrs)
			if err != nil {
				f.failed(h, err)
				return
			}
			f.mu.Lock()
			h.doubt = false
			f.mu.Unlock()
			f.keep(h, s)
		})
	}
}

// updateHolders adds new peers and removes the ones that have left. It remembers banned peers.
func (f *Fetcher) updateHolders() {
	there := map[string]bool{}
	for _, p := range f.cfg.Peers() {
		there[p.ID] = true
		h := f.holders[p.ID]
		switch {
		case h != nil:
			h.Addrs = slices.Clone(p.Addrs)
		case len(f.holders) < maxHolders:
			f.holders[p.ID] = &holder{Peer: Peer{ID: p.ID, Addrs: slices.Clone(p.Addrs)}}
		}
	}
	for id, h := range f.holders {
		if !there[id] && h.busy == 0 && !h.banned {
			h.closeIdle()
			delete(f.holders, id)
		}
	}
}

// unavailable returns the error for a chunk that no holder delivers.
func (f *Fetcher) unavailable(i int) error {
	what := "the hashes of the run's data"
	if i >= 0 {
		file, offset, n := f.manifest.Place(i)
		what = fmt.Sprintf("bytes %d to %d of %s", offset, offset+int64(n)-1, f.manifest.Files[file].Name)
	}
	var whys []string
	for _, h := range f.holders {
		why := h.why
		if why == "" {
			why = "it does not have them"
		}
		whys = append(whys, fmt.Sprintf("%s: %s", h.ID, why))
	}
	slices.Sort(whys)
	if len(whys) == 0 {
		return &unavailableError{fmt.Sprintf("data: %s are not here, and there is nobody to ask", what)}
	}
	const shown = 4
	more := ""
	if len(whys) > shown {
		whys, more = whys[:shown], fmt.Sprintf("; and %d more", len(whys)-shown)
	}
	return &unavailableError{fmt.Sprintf("data: none of %d peers gave %s: %s%s",
		len(f.holders), what, strings.Join(whys, "; "), more)}
}

// unavailableError means that no holder delivered a chunk.
type unavailableError struct{ text string }

func (e *unavailableError) Error() string { return e.text }

// Unavailable reports whether err means that neither the cache nor a peer had what was wanted.
func Unavailable(err error) bool { return errors.As(err, new(*unavailableError)) }

// release ends a request.
func (f *Fetcher) release(h *holder) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h.busy--
	f.signal()
}

// signal wakes all waiting goroutines. f.mu must be held.
func (f *Fetcher) signal() {
	close(f.change)
	f.change = make(chan struct{})
}

// succeeded records a good reply from h.
func (f *Fetcher) succeeded(h *holder) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h.fails, h.doubt, h.why = 0, false, ""
}

// learn records which chunks h has.
func (f *Fetcher) learn(h *holder, have []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h.have, h.haveAt, h.why = have, time.Now(), ""
}

// failed records an error from h. It bans a holder that sent bad data or refused us, and otherwise backs off.
func (f *Fetcher) failed(h *holder, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h.doubt, h.why = true, err.Error()
	if errors.Is(err, errWrongHash) || errors.Is(err, errProtocol) || errors.Is(err, errRefused) {
		h.banned = true
		f.cfg.Log.Warn("no longer fetching data from a peer", "peer", h.ID, "err", err)
	} else {
		h.after = time.Now().Add(min(maxBackoff, minBackoff<<min(h.fails, 10)))
		h.fails++
		f.cfg.Log.Debug("a peer failed to send data", "peer", h.ID, "err", err)
	}
	h.closeIdle() // its other streams are probably broken too
}

func (h *holder) closeIdle() {
	for _, s := range h.idle {
		s.conn.Close()
	}
	h.idle = nil
}

// keep saves a stream for reuse.
func (f *Fetcher) keep(h *holder, s *stream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || h.banned {
		s.conn.Close()
		return
	}
	s.since = time.Now()
	h.idle = append(h.idle, s)
}

// reuse returns an idle stream to h, or else h's addresses. It closes streams that have been idle for long, because the
// server closes them too.
func (f *Fetcher) reuse(h *holder) (s *stream, addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(h.idle) > 0 {
		s := h.idle[len(h.idle)-1]
		h.idle = h.idle[:len(h.idle)-1]
		if time.Since(s.since) < idleTTL {
			return s, nil
		}
		s.conn.Close()
	}
	return nil, h.Addrs
}
