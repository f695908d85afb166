package kernel

import "sync/atomic"

// Cancellation implements Device.Cancel for devices that embed it. The zero value is ready to use.
type Cancellation struct{ err atomic.Pointer[error] }

// Cancel implements Device.
func (c *Cancellation) Cancel(err error) { c.err.CompareAndSwap(nil, &err) }

// Cancelled returns the error of the first call to Cancel, or nil.
func (c *Cancellation) Cancelled() error {
	if p := c.err.Load(); p != nil {
		return *p
	}
	return nil
}
