package fsdp

import "sync"

// byteList pools byte slices by length, so that steps after the first create no garbage. The zero value is ready to
// use. It is safe for concurrent use.
type byteList struct {
	mu   sync.Mutex
	free map[int][][]byte
}

// take returns n bytes with undefined contents.
func (l *byteList) take(n int) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if free := l.free[n]; len(free) > 0 {
		l.free[n] = free[:len(free)-1]
		return free[len(free)-1]
	}
	return make([]byte, n)
}

// give returns b to the pool.
func (l *byteList) give(b []byte) {
	if len(b) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free == nil {
		l.free = map[int][][]byte{}
	}
	l.free[len(b)] = append(l.free[len(b)], b)
}

// clear empties the pool. Call it when the sizes in use change.
func (l *byteList) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.free)
}
