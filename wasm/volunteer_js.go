package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"shoal"
	"shoal/internal/text"
	"shoal/kernel/wasm"
	"shoal/peer"
	"shoal/swarm"
)

// The backoff of a volunteer that has lost its run: the first pause and the longest. It never gives up, because
// the run may go on the next day.
const (
	firstPause = time.Second
	maxPause   = 15 * time.Second
)

// minMemory is the smallest useful offer, in bytes.
const minMemory = 32 << 20

var (
	errPaused   = errors.New("paused by the user")
	errLeft     = errors.New("the user left")
	errSettings = errors.New("rejoining with a different offer")

	errRunPaused = errors.New("the run is paused")
)

// volunteer joins and leaves a run on its user's commands. Only serve's goroutine touches it.
type volunteer struct {
	post     func(message any)
	commands <-chan command
	shared   bool
	run      func(context.Context, shoal.Config) (*shoal.Report, error) // shoal.Run
	after    func(time.Duration) <-chan time.Time                       // time.After

	link   string   // the link that the user gave
	links  []string // links through the last known members
	name   string
	cores  int
	memory int64

	stop    context.CancelCauseFunc // stops the current session; nil if there is none
	ended   chan outcome            // receives that session's outcome
	why     error                   // why the user stopped it, or nil
	view    *view                   // reports it to the page
	joined  bool                    // got into the run since the last join command
	awaits  bool                    // the run was paused, and hasn't been joined since
	tries   int                     // failed reconnects in a row
	retry   <-chan time.Time        // fires at the next reconnect; nil if none is due
	visible bool
}

// outcome is how a session ended.
type outcome struct {
	report *shoal.Report
	err    error
	links  []string
	joined bool
}

// serve handles commands. It never returns; the script that started this program ends it.
func (v *volunteer) serve(first command) {
	v.visible = true
	v.obey(first)
	for {
		select {
		case c := <-v.commands:
			v.obey(c)
		case o := <-v.ended:
			v.finished(o)
		case <-v.retry:
			reason := ""
			if v.awaits {
				reason = errRunPaused.Error()
			}
			v.begin(reconnecting, reason)
		}
	}
}

func (v *volunteer) state(state, reason string) {
	v.post(stateMessage{Type: "state", State: state, Reason: text.Line(reason)})
}

// obey handles a command, or ignores it if it makes no sense in the current state.
func (v *volunteer) obey(c command) {
	running := v.stop != nil
	switch c.Type {
	case "join":
		if !running && v.retry == nil {
			v.link, v.links, v.cores, v.memory, v.joined, v.tries = c.Link, nil, c.Cores, c.Memory, false, 0
			v.name, v.awaits = c.Name, false
			v.begin(connecting, "")
		}
	case "settings":
		v.name, v.cores, v.memory = c.Name, c.Cores, c.Memory
		if running {
			v.end(errSettings, connecting)
		}
	case "pause":
		if running {
			v.end(errPaused, leaving)
		} else if v.retry != nil {
			v.retry = nil
			v.state(paused, "")
		}
	case "resume":
		if !running && v.link != "" && v.retry == nil {
			v.begin(connecting, "")
		}
	case "leave":
		if running {
			v.end(errLeft, leaving)
		} else {
			v.retry = nil
			v.state(left, "")
		}
	case "visible":
		v.visible = c.Visible
		if v.view != nil {
			v.view.show(c.Visible)
		}
	}
}

// end makes the session hand over and stop. A weaker command doesn't override a stronger one: new settings don't undo a
// pause, and neither undoes leaving.
func (v *volunteer) end(why error, state string) {
	if v.why == errLeft || v.why == errPaused && why != errLeft {
		return
	}
	v.why = why
	v.state(state, why.Error())
	v.stop(why)
}

// begin starts a session.
func (v *volunteer) begin(state, reason string) {
	v.retry, v.why = nil, nil
	v.state(state, reason)
	ctx, stop := context.WithCancelCause(context.Background())
	v.stop, v.ended = stop, make(chan outcome, 1)
	v.view = newView(v.post, v.shared, v.visible)
	cfg := shoal.Config{Link: v.link, Name: v.name, Cores: v.cores, Memory: v.memory}
	if n := len(v.links); n > 0 && v.tries > 0 { // try each link in turn, the user's first
		if i := v.tries % (n + 1); i > 0 {
			cfg.Link = v.links[i-1]
		}
	}
	view, ended, run := v.view, v.ended, v.run
	view.watch(&cfg)
	go func() { // ends with the session
		r, err := run(ctx, cfg)
		view.close()
		ended <- outcome{r, err, view.links(), view.joined()}
	}()
}

// finished reports how a session ended, and starts the next one if one is due.
func (v *volunteer) finished(o outcome) {
	v.stop(nil)
	v.stop, v.ended, v.view = nil, nil, nil
	if o.joined {
		v.joined, v.awaits, v.tries = true, false, 0
	}
	if len(o.links) > 0 {
		v.links = o.links
	}
	var no *swarm.RefusedError
	var wrong *shoal.ConfigError
	if _, stopped := errors.AsType[*shoal.PausedError](o.err); stopped {
		o.report, v.joined, v.awaits = nil, true, true
	}
	switch {
	case o.report != nil:
		v.post(reportMessage{"report", o.report})
		v.state(done, "")
	case errors.Is(v.why, errPaused):
		v.state(paused, "")
	case errors.Is(v.why, errLeft):
		v.state(left, "")
	case errors.Is(v.why, errSettings):
		v.begin(connecting, "")
	case errors.As(o.err, &no):
		v.state(refused, no.Reason)
	case errors.Is(o.err, shoal.ErrEnded) && !v.awaits: // a start that is pausing says the same
		v.state(refused, o.err.Error())
	case errors.Is(o.err, wasm.ErrMemory) && v.shrink():
		v.begin(connecting, fmt.Sprintf("this browser refused that much memory: offering %d MiB instead", v.memory>>20))
	case errors.As(o.err, &wrong) || errors.Is(o.err, peer.ErrBadLink) || !v.joined:
		v.state(failed, o.err.Error())
	default:
		pause := min(maxPause, firstPause<<min(v.tries, 10))
		v.tries++
		v.retry = v.after(pause)
		if v.awaits {
			o.err = errRunPaused
		}
		v.state(reconnecting, o.err.Error())
	}
}

// shrink lowers the memory offer, and reports whether it is still useful.
func (v *volunteer) shrink() bool {
	if v.memory == 0 {
		v.memory = shoal.DefaultMemory()
	}
	v.memory = v.memory * 3 / 4
	return v.memory >= minMemory
}
