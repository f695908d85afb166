// Package ordered computes on all cores, and uses the results in the order in which they were asked for.
package ordered

import (
	"cmp"
	"runtime"
)

// A Queue lets this much wait: enough to keep the cores busy behind one slow job, but little memory.
const (
	jobsPerCore  = 64
	bytesPerCore = 4 << 20
)

// A Queue runs jobs. Its zero value is ready. One goroutine uses it, and calls Wait for the last results.
type Queue struct {
	cores   chan struct{}
	waiting []job
	bytes   int
	err     error
}

type job struct {
	bytes int
	use   chan func() error
}

// Go runs compute on a free core. bytes is about the size of its input. compute returns a function that uses its
// result, which a later Go or Wait calls on their own goroutine. Once one has failed, no other is called, and Go and
// Wait return its error.
func (q *Queue) Go(bytes int, compute func() (use func() error)) error {
	if q.cores == nil {
		q.cores = make(chan struct{}, runtime.GOMAXPROCS(0))
	}
	for len(q.waiting) > 0 && (len(q.waiting[0].use) > 0 || len(q.waiting) >= jobsPerCore*cap(q.cores) ||
		q.bytes+bytes > bytesPerCore*cap(q.cores)) {
		q.useFirst()
	}
	if q.err != nil {
		return q.err
	}
	j := job{bytes, make(chan func() error, 1)}
	q.waiting, q.bytes = append(q.waiting, j), q.bytes+bytes
	q.cores <- struct{}{}
	go func() {
		j.use <- compute()
		<-q.cores
	}()
	return nil
}

func (q *Queue) useFirst() {
	j := q.waiting[0]
	q.waiting, q.bytes = q.waiting[1:], q.bytes-j.bytes
	if use := <-j.use; q.err == nil {
		q.err = use()
	}
}

// Wait uses the remaining results. It returns the first error of these, or else later: that of whoever made the jobs.
func (q *Queue) Wait(later error) error {
	for len(q.waiting) > 0 {
		q.useFirst()
	}
	return cmp.Or(q.err, later)
}

// Each calls f for i from 0 to n-1 on all cores, and returns the first error.
func Each(n int, f func(i int) error) error {
	var q Queue
	for i := 0; i < n && q.err == nil; i++ {
		_ = q.Go(0, func() func() error {
			err := f(i)
			return func() error { return err }
		})
	}
	return q.Wait(nil)
}
