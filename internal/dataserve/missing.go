package dataserve

import "sync"

// missingChunks tracks the chunks that a reader is waiting for and no peer has. It is safe for concurrent use.
type missingChunks struct {
	mu     sync.Mutex
	notify func(why error)
	chunks map[int]bool
}

// Persist stops the Fetcher from giving up on a chunk that a reader needs, because a peer that has the chunk may yet
// join. The Fetcher calls notify with the reason when it starts to wait, and with nil when the wait ends. notify must
// not call the Fetcher.
func (f *Fetcher) Persist(notify func(why error)) {
	f.missing.mu.Lock()
	defer f.missing.mu.Unlock()
	f.missing.notify, f.missing.chunks = notify, map[int]bool{}
}

func (l *missingChunks) waits() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.notify != nil
}

// miss records that chunk i is unavailable, and reports whether to wait for it.
func (l *missingChunks) miss(i int, why error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.notify == nil {
		return false
	}
	if len(l.chunks) == 0 {
		l.notify(why)
	}
	l.chunks[i] = true
	return true
}

// got records that the wait for chunk i is over.
func (l *missingChunks) got(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.chunks[i] {
		if delete(l.chunks, i); len(l.chunks) == 0 {
			l.notify(nil)
		}
	}
}
