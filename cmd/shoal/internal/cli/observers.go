package cli

import (
	"sync/atomic"

	"shoal"
)

// observers shares the run's handle, which Config.OnLive gives to only one function, among the parts of the program.
type observers struct {
	live atomic.Pointer[shoal.Live] // nil until this peer has joined; set before any of list is called
	list []func(*shoal.Live)

	invitation *invitation // nil if this peer shows no links
}

// newObservers takes over cfg.OnLive. A function that is already there becomes the first observer.
func newObservers(cfg *shoal.Config) *observers {
	o := new(observers)
	if cfg.OnLive != nil {
		o.add(cfg.OnLive)
	}
	cfg.OnLive = func(l *shoal.Live) {
		o.live.Store(l)
		for _, tell := range o.list {
			tell(l)
		}
	}
	return o
}

// add has f called when this peer has joined. Call it before shoal.Run.
func (o *observers) add(f func(*shoal.Live)) { o.list = append(o.list, f) }
