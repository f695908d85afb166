package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"shoal"
	"shoal/kernel/wasm"
	"shoal/peer"
	"shoal/swarm"
)

// stage is a volunteer whose sessions and timers the test controls.
type stage struct {
	*testing.T
	commands chan command
	states   chan stateMessage
	runs     chan *part
	pauses   chan time.Duration
	again    chan time.Time // ends a pause
}

// part is a fake session. The test decides how it ends.
type part struct {
	ctx context.Context
	cfg shoal.Config
	end chan outcome
}

// newStage starts a volunteer, which runs until the test binary exits.
func newStage(t *testing.T) *stage {
	s := &stage{t, make(chan command), make(chan stateMessage, 100), make(chan *part),
		make(chan time.Duration, 100), make(chan time.Time)}
	v := &volunteer{commands: s.commands, shared: true,
		post: func(m any) {
			if m, ok := m.(stateMessage); ok {
				s.states <- m
			}
		},
		run: func(ctx context.Context, cfg shoal.Config) (*shoal.Report, error) {
			p := &part{ctx, cfg, make(chan outcome)}
			s.runs <- p
			o := <-p.end
			return o.report, o.err
		},
		after: func(d time.Duration) <-chan time.Time {
			s.pauses <- d
			return s.again
		},
	}
	go func() { v.serve(<-s.commands) }()
	return s
}

// becomes waits for the given states in order, and returns the last one's reason.
func (s *stage) becomes(states ...string) (reason string) {
	s.Helper()
	for _, want := range states {
		select {
		case m := <-s.states:
			if m.State != want {
				s.Fatalf("it is %s (%s), want %s", m.State, m.Reason, want)
			}
			reason = m.Reason
		case <-time.After(10 * time.Second):
			s.Fatalf("it does not become %s", want)
		}
	}
	return reason
}

// begins waits until a session starts.
func (s *stage) begins() *part {
	s.Helper()
	select {
	case p := <-s.runs:
		return p
	case <-time.After(10 * time.Second):
		s.Fatal("no session starts")
		return nil
	}
}

// enters makes the session report that it has joined.
func (s *stage) enters(p *part) {
	s.Helper()
	p.cfg.OnLive(new(shoal.Live))
	s.becomes(waiting)
	p.cfg.Progress(shoal.Progress{Step: 1, Steps: 9, Peers: 2})
	s.becomes(computing)
}

// leaves ends a session once the volunteer cancels it.
func (s *stage) leaves(p *part) {
	s.Helper()
	<-p.ctx.Done()
	p.end <- outcome{err: context.Cause(p.ctx)}
}

var join = command{Type: "join", Link: "shoal:first", Cores: 2, Memory: 1 << 30}

func TestPauseAndLeave(t *testing.T) {
	s := newStage(t)
	s.commands <- join
	s.becomes(connecting)
	p := s.begins()
	if p.cfg.Link != join.Link || p.cfg.Cores != 2 || p.cfg.Memory != 1<<30 {
		t.Errorf("it joins %q with %d cores and %d bytes", p.cfg.Link, p.cfg.Cores, p.cfg.Memory)
	}
	s.enters(p)
	s.commands <- command{Type: "pause"}
	s.becomes(leaving)
	s.leaves(p)
	s.becomes(paused)
	s.commands <- command{Type: "resume"}
	s.becomes(connecting)
	p = s.begins()
	s.enters(p)
	s.commands <- command{Type: "settings", Cores: 1, Memory: 1 << 29}
	s.becomes(connecting)
	s.leaves(p)
	s.becomes(connecting)
	p = s.begins()
	if p.cfg.Cores != 1 || p.cfg.Memory != 1<<29 {
		t.Errorf("after other settings it joins with %d cores and %d bytes", p.cfg.Cores, p.cfg.Memory)
	}
	s.commands <- command{Type: "leave"}
	s.becomes(leaving)
	s.leaves(p)
	s.becomes(left)
	s.commands <- join // another time
	s.becomes(connecting)
	s.begins().end <- outcome{report: new(shoal.Report)}
	s.becomes(done)
}

// Commands that arrive while a session ends apply to the next one, and don't undo a pause or a leave.
func TestWishesWhileItEnds(t *testing.T) {
	less := command{Type: "settings", Cores: 1, Memory: 1 << 29}
	for _, c := range []struct {
		name   string
		wishes []command // one after another
		told   []string  // states posted until the session ends
		end    string
		resume bool
	}{
		{"settings while pausing", []command{{Type: "pause"}, less}, []string{leaving}, paused, true},
		{"pausing and settings twice", []command{{Type: "pause"}, less, {Type: "pause"}, less},
			[]string{leaving}, paused, true},
		{"settings while leaving", []command{{Type: "leave"}, less}, []string{leaving}, left, true},
		{"pausing while leaving", []command{{Type: "leave"}, {Type: "pause"}, less}, []string{leaving}, left, true},
		{"leaving while pausing", []command{{Type: "pause"}, less, {Type: "leave"}, less},
			[]string{leaving, leaving}, left, true},
		{"leaving while it changes", []command{less, {Type: "leave"}, less}, []string{connecting, leaving}, left, true},
		{"settings while it changes", []command{{Type: "settings", Cores: 2, Memory: 1 << 28}, less},
			[]string{connecting, connecting}, connecting, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStage(t)
			s.commands <- join
			s.becomes(connecting)
			p := s.begins()
			s.enters(p)
			for _, w := range c.wishes {
				s.commands <- w
			}
			s.commands <- command{Type: "visible", Visible: true} // once this is received, the others have been handled
			s.becomes(c.told...)
			s.leaves(p)
			s.becomes(c.end)
			if c.resume {
				s.commands <- command{Type: "resume"}
				s.becomes(connecting)
			}
			if p := s.begins(); p.cfg.Cores != less.Cores || p.cfg.Memory != less.Memory {
				t.Errorf("later it joins with %d cores and %d bytes, want %d and %d",
					p.cfg.Cores, p.cfg.Memory, less.Cores, less.Memory)
			}
		})
	}
}

// If the first try to join fails, the volunteer reports why and doesn't retry.
func TestRefusedAndFailed(t *testing.T) {
	for _, c := range []struct {
		err    error
		state  string
		reason string
	}{
		{&swarm.RefusedError{Reason: "the run is full"}, refused, "the run is full"},
		{shoal.ErrEnded, refused, "the run has ended"},
		{fmt.Errorf("dial: %w", peer.ErrUnreachable), failed, "dial: " + peer.ErrUnreachable.Error()},
		{&shoal.ConfigError{Field: "memory", Err: errors.New("too little")}, failed, "memory: too little"},
	} {
		s := newStage(t)
		s.commands <- join
		s.becomes(connecting)
		s.begins().end <- outcome{err: c.err}
		if reason := s.becomes(c.state); reason != c.reason {
			t.Errorf("%v: the reason is %q, want %q", c.err, reason, c.reason)
		}
		s.commands <- command{Type: "resume"}
		s.becomes(connecting)
		s.begins()
	}
}

// A volunteer that has lost its run reconnects with backoff, until it succeeds or the user stops it.
func TestReconnects(t *testing.T) {
	s := newStage(t)
	s.commands <- join
	s.becomes(connecting)
	p := s.begins()
	s.enters(p)
	p.cfg.OnLost("others went on")
	s.becomes(reconnecting)
	p.end <- outcome{err: errors.New("nobody is there")}
	s.becomes(reconnecting)
	last := time.Duration(0)
	for range 6 {
		pause := <-s.pauses
		if pause < last || pause > maxPause {
			t.Errorf("a pause of %v after one of %v", pause, last)
		}
		last = pause
		s.again <- time.Time{}
		s.becomes(reconnecting)
		s.begins().end <- outcome{err: errors.New("still nobody")}
		if reason := s.becomes(reconnecting); reason != "still nobody" {
			t.Errorf("the reason is %q", reason)
		}
	}
	if last != maxPause {
		t.Errorf("the last pause is %v, want %v", last, maxPause)
	}
	<-s.pauses
	s.again <- time.Time{}
	s.becomes(reconnecting)
	p = s.begins()
	s.enters(p)
	p.end <- outcome{err: errors.New("lost again")}
	s.becomes(reconnecting)
	if pause := <-s.pauses; pause != firstPause {
		t.Errorf("once it was back, the next pause is %v, want %v", pause, firstPause)
	}
	s.commands <- command{Type: "leave"}
	s.becomes(left)
}

// A volunteer waits for a paused run however long that takes.
func TestWaitsThroughAPause(t *testing.T) {
	s := newStage(t)
	s.commands <- join
	s.becomes(connecting)
	p := s.begins()
	s.enters(p)
	p.end <- outcome{report: &shoal.Report{}, err: &shoal.PausedError{Step: 3, Steps: 9}}
	for try := range 100 {
		if reason := s.becomes(reconnecting); reason != "the run is paused" {
			t.Fatalf("the reason is %q", reason)
		}
		<-s.pauses
		s.again <- time.Time{}
		s.becomes(reconnecting)
		if p = s.begins(); try < 99 {
			p.end <- outcome{err: []error{shoal.ErrEnded, errors.New("nobody")}[min(try, 1)]}
		}
	}
	s.enters(p)
	p.end <- outcome{err: shoal.ErrEnded}
	s.becomes(refused)
}

// If the browser refuses the memory, the volunteer offers less.
func TestLessMemory(t *testing.T) {
	s := newStage(t)
	s.commands <- join
	s.becomes(connecting)
	offer := join.Memory
	for {
		p := s.begins()
		if p.cfg.Memory > offer {
			t.Fatalf("it offers %d bytes after %d", p.cfg.Memory, offer)
		}
		offer = p.cfg.Memory
		p.end <- outcome{err: fmt.Errorf("compute workers: %w", wasm.ErrMemory)}
		m := <-s.states
		if m.State == failed {
			break
		}
		if m.State != connecting || m.Reason == "" {
			t.Fatalf("it is %s (%s)", m.State, m.Reason)
		}
	}
	if offer > 2*minMemory {
		t.Errorf("it gives up at %d bytes", offer)
	}
}
