//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import "unsafe"

// Stream is a queue of work that a device does in order. Event marks a place in one.
type (
	Stream uintptr
	Event  uintptr
)

// Flags of streams and events.
const (
	nonBlocking  = 1 // a stream that doesn't wait for the process's stream 0
	blockingSync = 1 // waiting for the event sleeps instead of spinning
	withoutTime  = 2 // an event without a timestamp, which is cheaper
)

// NewStream makes an empty queue.
func (d *Driver) NewStream() (Stream, error) {
	var s Stream
	err := d.get(streamCreate, uintptr(unsafe.Pointer(&s)), nonBlocking)
	return s, err
}

// FreeStream destroys s. Queued work still finishes.
func (d *Driver) FreeStream(s Stream) error { return d.call(streamDestroy, uintptr(s)) }

// NewEvent makes an event that counts as reached until it is recorded.
func (d *Driver) NewEvent() (Event, error) {
	var e Event
	err := d.get(eventCreate, uintptr(unsafe.Pointer(&e)), blockingSync|withoutTime)
	return e, err
}

// FreeEvent destroys e. It may be called before the event is reached.
func (d *Driver) FreeEvent(e Event) error { return d.call(eventDestroy, uintptr(e)) }

// Record places e after all work currently queued in s.
func (d *Driver) Record(e Event, s Stream) error { return d.call(eventRecord, uintptr(e), uintptr(s)) }

// Follow makes future work in s wait until the latest recording of e is reached.
func (d *Driver) Follow(s Stream, e Event) error {
	return d.call(streamWait, uintptr(s), uintptr(e), 0)
}

// Wait blocks until the latest recording of e is reached.
func (d *Driver) Wait(e Event) error { return d.call(eventSynchronize, uintptr(e)) }
