//go:build !js

// Package doctor finds out whether this machine can join a run, and if not, why.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"shoal/internal/contact"
	"shoal/internal/device"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

// An examination ends within ten seconds on an idle machine. Its stages must end this long after its start.
const (
	runBy     = 6 * time.Second
	outsideBy = 9 * time.Second
)

// Config says what to examine.
type Config struct {
	Link     string // a name that contact.Check accepts; may be empty
	Via      []string
	Relay    string // a meeting point from which to look at this machine; may be empty
	Listen   []string
	MapPorts bool
	Log      *slog.Logger
}

// Check is one line of the result.
type Check struct {
	Name  string `json:"name"`
	Text  string `json:"text"`
	Fault bool   `json:"fault"` // it keeps this machine from joining
}

// Result is the outcome of an examination.
type Result struct {
	Checks  []Check `json:"checks"`
	OK      bool    `json:"ok"`      // no check found a fault
	Verdict string  `json:"verdict"` // the first fault and what to do, or what to expect
}

type exam struct {
	Config
	host    *peer.Host
	begin   time.Time
	checks  []Check
	fault   string // the first one, with what to do
	carried int    // daemons that are reached only through a carrier
	hinders string // what about this machine's network hinders direct connections
}

// Examine runs the checks. It fails only if cfg is invalid or ctx ends.
func Examine(ctx context.Context, cfg Config) (*Result, error) {
	if cfg.Link != "" {
		if err := contact.Check(cfg.Link, cfg.Via); err != nil {
			return nil, err
		}
	}
	h, err := peer.New(ctx, peer.Config{Listen: cfg.Listen, MapPorts: cfg.MapPorts, Version: version.Version,
		Log: cfg.Log})
	if err != nil {
		return nil, err
	}
	defer h.Close()
	e := &exam{Config: cfg, host: h, begin: time.Now()}
	e.examine(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return &Result{Checks: e.checks, OK: e.fault == "", Verdict: cmp.Or(e.fault, e.outlook())}, nil
}

func (e *exam) examine(ctx context.Context) {
	link, _ := peer.ParseLink(e.Link) // a short form has no addresses yet
	offline := peer.ReachOf(e.host.Addrs()) == peer.ThisMachine
	if local := len(link.Addrs) > 0 && peer.ReachOf(link.Addrs) == peer.ThisMachine; offline && !local {
		e.fail("you", "no network: this machine has only loopback addresses",
			"this machine is on no network: connect it, and try again")
		return
	}
	finding, cancel := context.WithDeadline(ctx, e.begin.Add(runBy))
	defer cancel()
	e.relay(finding)
	e.run(finding)
	ofRun := e.checks
	e.checks = nil
	// On a busy machine, computing the fingerprint may have used up the time. Not looking would pass for not being seen.
	looking, cancel := context.WithTimeout(ctx, max(outsideBy-time.Since(e.begin), outsideBy-runBy))
	defer cancel()
	e.network(looking)
	e.checks = append(e.checks, ofRun...)
	e.pass("memory", "%s to offer", report.Bytes(sysinfo.ForTensors(1)))
}

func (e *exam) pass(name, format string, args ...any) {
	e.checks = append(e.checks, Check{Name: name, Text: fmt.Sprintf(format, args...)})
}

func (e *exam) fail(name, text, advice string) {
	e.checks = append(e.checks, Check{Name: name, Text: text, Fault: true})
	e.fault = cmp.Or(e.fault, advice)
}

// outlook returns the verdict if there is no fault.
func (e *exam) outlook() string {
	verdict := "you can join"
	switch {
	case e.Link == "" && e.Relay == "":
		return "no fault found. To see this machine from outside, add a run's link or --relay HOST:PORT"
	case e.Link == "":
		verdict = "you can start a run with this relay"
	case e.carried > 0:
		verdict += fmt.Sprintf(", but %d of your connections would be carried by others, which is slower", e.carried)
	}
	if e.hinders != "" {
		verdict += ". " + e.hinders
	}
	return verdict
}

// relay checks Config.Relay.
func (e *exam) relay(ctx context.Context) {
	if e.Relay == "" {
		return
	}
	token, addr, err := peer.CutCode(e.Relay)
	if err == nil {
		e.host.Use(peer.Link{Token: token})
		err = e.host.Meet(ctx, addr, token)
	}
	switch {
	case errors.Is(err, peer.ErrWrongToken):
		e.fail("relay", "the token is wrong", err.Error())
	case err != nil:
		e.fail("relay", "can't be used", err.Error()+": check that `shoal relay` is running and that its port is open")
	case token != "":
		e.pass("relay", "%s answers, and carries for this token", addr)
	default:
		e.pass("relay", "%s answers; without a token it only introduces peers", addr)
	}
}

// run checks that the run answers and would admit this machine.
func (e *exam) run(ctx context.Context) {
	if e.Link == "" {
		return
	}
	quiet := func(string) {}
	l, err := contact.Find(ctx, e.host, e.Link, e.Via, quiet)
	if err != nil {
		e.fail("the run", "not found", err.Error())
		return
	}
	e.host.Use(l)
	t := contact.Transport{Host: e.host}
	description, err := contact.Describe(ctx, e.host, t, l, quiet)
	if _, refused := errors.AsType[*swarm.RefusedError](err); refused {
		err = fmt.Errorf("%w: ask a member for a new link", err)
	}
	if err != nil {
		e.fail("the run", symptom(err, l), err.Error())
		return
	}
	daemons := contact.Visit(ctx, e.host, t, l, func(swarm.Contact) bool { return true })
	found := fmt.Sprintf("%s answers; the secret is right; same protocol", task.NameOf(description))
	if own, err := fingerprint(); err == nil && len(daemons) > 0 && daemons[0].Fingerprint != own {
		e.fail("the run", found+"; other bits", "this machine's kernels give different results than the run's: "+
			"use the same release of shoal on all peers")
		return
	}
	e.pass("the run", "%s; same bits", found)
	e.peers(ctx, daemons)
}

// symptom names a failure to reach a run in a few words.
func symptom(err error, l peer.Link) string {
	refusal, refused := errors.AsType[*swarm.RefusedError](err)
	switch {
	case refused:
		return "answers, but " + refusal.Reason
	case errors.Is(err, contact.ErrNoPath):
		return "answers, but there is no path for tensors"
	case errors.Is(err, peer.ErrNotMet), errors.Is(err, swarm.ErrNoRun), errors.Is(err, swarm.ErrDone):
		return "is over, or the peer in the link has left it"
	case errors.Is(err, peer.ErrNoMeetingPoint):
		return "its meeting point doesn't answer"
	case peer.ReachOf(l.Addrs) < peer.Anywhere:
		return "doesn't answer, and its link has no public address"
	}
	return "doesn't answer: it is over, or behind a firewall"
}

func fingerprint() (string, error) {
	d, err := device.Open(device.Config{Name: "cpu", Cores: 1})
	if err != nil {
		return "", err
	}
	defer d.Close()
	return d.Fingerprint, nil
}

// peers lists the path to each daemon.
func (e *exam) peers(ctx context.Context, daemons []swarm.Contact) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	const most = 6 // so that the result fits one screen
	var paths []string
	for _, d := range daemons {
		path, text := e.host.Path(d.Peer), "direct"
		if path.Carrier != "" {
			text = "carried by " + swarm.Short(path.Carrier)
			e.carried++
		}
		if !path.Connected {
			text = "not reached yet"
		} else if trip, err := e.host.Ping(ctx, d.Peer); err == nil {
			text += fmt.Sprintf(" %d ms", max(1, trip.Milliseconds()))
		}
		paths = append(paths, swarm.Short(d.Peer)+" "+text)
	}
	if len(paths) > most {
		paths = append(paths[:most], fmt.Sprintf("and %d more", len(paths)-most))
	}
	e.pass("its peers", "%s", strings.Join(paths, ", "))
}
