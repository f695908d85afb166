//go:build !js

package page

import (
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"shoal"
	"shoal/peer"
	"shoal/report"
)

// Run is what pages are told about a run. The zero value has not started. Its methods may be called from any goroutine.
type Run struct {
	mu      sync.Mutex
	about   func() shoal.About // nil until this peer has joined
	ended   string             // see state.Ended
	result  *result
	address string

	model         atomic.Pointer[download]
	saving        atomic.Int32              // downloads of the model in flight
	wanted        atomic.Pointer[time.Time] // when a page that wantsModel last asked this peer
	wantedAtRelay atomic.Bool               // such a page is open at the relay
}

// state is the content of run.json. docs/internals/page.md explains it.
type state struct {
	shoal.About
	Role    string    `json:"role"`
	Watch   string    `json:"watch"`             // the watchers' code
	Ended   string    `json:"ended"`             // "paused", "finished", or "" as long as the run goes on
	Result  *result   `json:"result,omitempty"`  // once it is finished
	Address string    `json:"address,omitempty"` // for members: where other devices find this page
	Model   *download `json:"model,omitempty"`   // for members, while the trained model is on offer
}

type result struct {
	StateHash string       `json:"state_hash"`
	Eval      *report.Eval `json:"eval"`
}

// Follow starts to describe a run, with the About of its shoal.Live.
func (r *Run) Follow(about func() shoal.About) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.about, r.ended, r.result = about, "", nil
}

// SetAddress says where other devices find the page, for members who look at it on localhost and want to share it.
func (r *Run) SetAddress(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.address = address
}

// End records what shoal.Run has returned. If only this peer has left or failed, the run may be going on.
func (r *Run) End(rep *shoal.Report, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if paused, ok := errors.AsType[*shoal.PausedError](err); ok {
		if !paused.Left {
			r.ended = "paused"
		}
	} else if rep != nil {
		r.ended, r.result = "finished", &result{rep.StateHash, rep.Eval}
	}
}

// Ended reports whether the run is paused or finished.
func (r *Run) Ended() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ended != ""
}

// State returns run.json for those with a link of that role, or nil before this peer has joined. A watcher's has no
// link and nothing of the data.
func (r *Run) State(role peer.Role) []byte {
	r.mu.Lock()
	about, address := r.about, r.address
	s := state{Role: role.String(), Ended: r.ended, Result: r.result}
	r.mu.Unlock()
	if about == nil {
		return nil
	}
	s.About = about()
	l, err := peer.ParseLink(s.Link) // each time, because the certificates change
	if s.Link = ""; err == nil {
		s.Watch = l.For(peer.Watcher).Code()
		if role < peer.Watcher {
			s.Link = l.For(role).String()
		}
	}
	if role == peer.Watcher {
		s.Status = s.Status.WithoutData()
	}
	if role == peer.Member {
		s.Address, s.Model = address, r.offered()
	}
	text, err := json.Marshal(s)
	if err != nil { // can't happen: numbers that may not be finite are report.Numbers
		return nil
	}
	return append(text, '\n')
}
