package peer

import (
	"sync"
	"time"
)

// A deadline can be moved while a goroutine waits for it. The zero value never expires.
type deadline struct {
	mu    sync.Mutex
	timer *time.Timer
	past  chan struct{} // closed on expiry; nil before the first use
	off   bool
}

// done returns a channel that is closed when the deadline expires. Moving an expired deadline creates a new channel.
func (d *deadline) done() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.channel()
}

func (d *deadline) channel() chan struct{} {
	if d.past == nil {
		d.past = make(chan struct{})
	}
	return d.past
}

// set moves the deadline. The zero time means no deadline.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop() // if it is firing right now, it will see that it has been replaced
		d.timer = nil
	}
	if isClosed(d.channel()) {
		d.past = make(chan struct{})
	}
	if t.IsZero() || d.off {
		return
	}
	left := time.Until(t)
	if left <= 0 {
		close(d.past)
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(left, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.timer == timer {
			close(d.past)
			d.timer = nil
		}
	})
	d.timer = timer
}

// stop stops the timer permanently.
func (d *deadline) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.off = true
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}

// deadlines implements the deadline methods of net.Conn.
type deadlines struct{ readDeadline, writeDeadline deadline }

func (d *deadlines) SetDeadline(t time.Time) error {
	d.readDeadline.set(t)
	d.writeDeadline.set(t)
	return nil
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.readDeadline.set(t)
	return nil
}

func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.writeDeadline.set(t)
	return nil
}

// stop stops both timers permanently.
func (d *deadlines) stop() {
	d.readDeadline.stop()
	d.writeDeadline.stop()
}

// isClosed reports whether c is closed.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
