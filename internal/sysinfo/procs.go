package sysinfo

import (
	"runtime"
	"sync"
)

// Go runs GOMAXPROCS goroutines at a time. While all of them compute, it polls the network only every 10 ms, and a step
// has several messages in sequence. With one spare, a thread is always polling, and the system gives it a core when
// something arrives.

var procs struct {
	sync.Mutex
	spare int // how far GOMAXPROCS has been raised
}

// Cores returns the number of cores that this process may compute with.
func Cores() int {
	procs.Lock()
	defer procs.Unlock()
	return max(1, runtime.GOMAXPROCS(0)-procs.spare)
}

// SpareProcs raises GOMAXPROCS by n, until undo is called.
func SpareProcs(n int) (undo func()) {
	raise := func(n int) int {
		procs.Lock()
		defer procs.Unlock()
		before := runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + n)
		n = runtime.GOMAXPROCS(0) - before // 0 in WebAssembly
		procs.spare += n
		return n
	}
	n = raise(n)
	return func() { raise(-n) }
}

// Yield lets goroutines that are about to send a message run before the caller goes on to compute. If every core is
// taken, Linux would otherwise make their thread wait for the end of the caller's time slice, which is over 1 ms.
func Yield() {
	runtime.Gosched()
	yieldThread()
}
