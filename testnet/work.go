package testnet

import (
	"sync"
	"time"
)

// workEvent is a call of shoal.Config.OnWork.
type workEvent struct {
	What  string `json:"what"`
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
}

// workPause is the least time between two events about unfinished work. Fast steps would flood the parent.
const workPause = 200 * time.Millisecond

// work returns a shoal.Config.OnWork that sends some of the calls, and the end of any work that it has mentioned.
func (e *Events) work() func(what string, done, total int64) {
	var mu sync.Mutex
	var last time.Time
	open := map[string]bool{}
	return func(what string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		switch ended := done >= total && total > 0; {
		case ended && open[what]:
			delete(open, what)
		case !ended && time.Since(last) >= workPause:
			open[what], last = true, time.Now()
		default:
			return
		}
		_ = e.tell(event{Work: &workEvent{what, done, total}})
	}
}
