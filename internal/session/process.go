package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

const (
	// workerWait is how long a worker waits under Config.AwaitResume.
	workerWait = 7 * 24 * time.Hour

	// The shortest and the longest time between two looks for a run.
	lookSoon = 500 * time.Millisecond
	lookLate = 15 * time.Second
)

// A process is what outlasts a session. A run may have several starts, each with a log of its own, and a peer has one
// session in each start that it takes part in (docs/internals/protocol.md, rule 55).
type process struct {
	host     *peer.Host
	live     *Live
	noticing sync.Mutex // held during Config.OnNotice
	links    links

	started  bool      // it has started the run, or resumed it
	resumes  bool      // it has resumed the run by itself, after a vacancy
	worked   bool      // it has been a worker
	outSince time.Time // when it began to wait for the run; zero while it doesn't
	outOf    string    // the start that it has seen end
}

// Run implements shoal.Run for a configuration that has passed shoal.Config.Check.
func Run(ctx context.Context, cfg Config) (rep *report.Report, err error) {
	if cfg.Cores == 0 || cfg.Cores >= task.AllCores() {
		defer sysinfo.SpareProcs(1)()
	}
	p := new(process)
	defer func() {
		if p.host != nil {
			p.host.Close()
		}
		p.links.close(rep != nil && err == nil)
	}()
	for {
		s := &session{cfg: cfg, process: p}
		if rep, err = s.run(ctx); kind != "daemon" || ctx.Err() != nil || err == nil {
			return rep, err
		}
		next := s.starts.ahead.Load()
		if next == nil && s.resumeWith > 0 {
			s.notice("%v", err)
			cfg.Resume, cfg.NewLinks, cfg.Checkpoint, cfg.Peers = true, false, s.checkpoints.folder(), s.resumeWith
			p.resumes = true
			continue
		}
		if next == nil {
			if next, err = p.await(ctx, s, err); next == nil {
				return rep, err
			}
		}
		if cfg.joinInstead(*next); s.checkpoints.folder() != "" && !s.checkpoints.private {
			cfg.Checkpoint = s.checkpoints.folder()
		}
	}
}

// joinInstead makes a configuration one that joins through a link.
func (c *Config) joinInstead(l peer.Link) {
	if run := c.RunFile; run != nil {
		c.From, c.Files = cmp.Or(c.From, run.Model.From), cmp.Or(c.Files, localFiles(run))
		c.Adapter = cmp.Or(c.Adapter, run.LoRA.From)
	}
	c.Link, c.RunFile, c.Resume, c.Via, c.LAN, c.Peers = l.String(), nil, false, nil, "", 1
}

// absent reports whether err means only that the run is not there now.
func absent(err error) bool {
	return deserted(err) || errors.Is(err, peer.ErrUnreachable) || errors.Is(err, peer.ErrRunNotFound) ||
		errors.Is(err, errStarterGone) || errors.Is(err, errNoSites)
}

// await waits for the run after a session that has ended with why, if the user wants that. It returns a link that
// answers, or else the error to end with.
func (p *process) await(ctx context.Context, s *session, why error) (*peer.Link, error) {
	limit := s.cfg.Wait
	// A peer that returns may find the starter still saving, before it resumes. Then it waits while that process lives.
	brief := limit == 0 && !p.worked && betweenStarts(why) && (s.waitsForPeers() || s.task == nil && p.links.earlier)
	if limit == 0 && s.cfg.AwaitResume && (p.worked || s.vacant(why) || brief) {
		limit = workerWait
	}
	_, paused := errors.AsType[*PausedError](why)
	stopped, _ := errors.AsType[*swarm.StoppedError](why)
	switch {
	case limit == 0 || !s.cfg.Joins() || s.host == nil:
		return nil, why
	case absent(why), brief && s.task == nil:
	case paused, errors.Is(why, ErrEnded), stopped != nil && !stopped.Banned && s.stop.stuck.Load():
		p.outOf = s.task.Start
	default:
		return nil, why
	}
	if s.view.Store(nil); p.outSince.IsZero() {
		if p.outSince = time.Now(); !brief {
			s.notice("%v", why)
			s.notice("waiting for the run until %s; this peer joins by itself when it is there",
				p.outSince.Add(limit).Format("Mon 2 Jan 15:04"))
		}
	}
	if p.live != nil {
		p.live.setDataWait("the run is paused or out of reach, and this peer waits for it")
	}
	// Without its monotonic reading, the deadline counts the time that a laptop sleeps.
	for until := time.UnixMilli(p.outSince.Add(limit).UnixMilli()); time.Now().Before(until); {
		select {
		case <-time.After(min(max(time.Since(p.outSince)/8, lookSoon), lookLate)):
		case <-ctx.Done():
		}
		l, err := p.look(ctx, s)
		switch _, refused := errors.AsType[*swarm.RefusedError](err); {
		case ctx.Err() != nil && paused:
			return nil, why
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case l != nil || refused:
			return l, err
		case brief && !betweenStarts(err):
			return nil, why
		}
	}
	s.notice("the run has not come within %v", limit)
	return nil, why
}

// look asks the peer in the link and all known members for the run. A start that has ended doesn't count.
func (p *process) look(ctx context.Context, s *session) (*peer.Link, error) {
	l := s.link
	if l.Secret == "" { // a code or a name that nobody has answered yet
		var err error
		if l, err = s.find(ctx, func(string) {}); err != nil {
			return nil, err
		}
	}
	contacts := append([]swarm.Contact{{Peer: l.Peer, Addrs: l.Addrs}}, p.links.now().Daemons...)
	to, err := firstToAnswer(ctx, contacts, func(ctx context.Context, c swarm.Contact) error {
		run, err := swarm.Describe(ctx, s.transport(), c, l.Run, l.Secret)
		if err == nil && task.StartOf(run) == p.outOf {
			return fmt.Errorf("peer %s: %w", swarm.Short(c.Peer), swarm.ErrNoRun)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.Peer, l.Addrs = to.Peer, to.Addrs
	return &l, nil
}
