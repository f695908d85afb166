package session

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"shoal/internal/device"
	"shoal/internal/modeldir"
	"shoal/internal/task"
	"shoal/kernel"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

// session is one peer's part in one start of a run.
type session struct {
	*process
	cfg         Config
	task        *task.Task
	device      kernel.Device
	opened      *device.Device // device without the wrapper for Config.Slow
	memory      int64          // bytes that this peer offers
	link        peer.Link      // the run's link
	runID       string
	mode        mode   // set once the task is known
	job         *job   // nil outside a cluster
	undo        func() // removes the folders created for Config.Out if they are empty; may be nil
	chunks      chunkService
	checkpoints checkpoints
	copies      copies
	history     history
	starts      starts
	stop        stop
	bar         atomic.Pointer[stepBar] // nil if nobody watches
	resumeWith  int                     // after a vacancy: the peers that the next start waits for, or 0

	previewer  previewer   // nil unless this peer makes previews
	previewing atomic.Bool // it has started
	naming     sync.Mutex
	names      map[string]string // by short id

	// The current membership. A peer that was removed by mistake rejoins as a new member.
	node *swarm.Node
	view atomic.Pointer[swarm.View]
	out  *modeldir.Writer // nil: this peer doesn't keep the model
}

func (s *session) run(ctx context.Context) (rep *report.Report, err error) {
	s.checkpoints.s, s.copies.s, s.stop.s, s.starts.s = s, s, s, s
	ctx, s.starts.leave = context.WithCancelCause(ctx)
	defer s.starts.leave(nil)
	s.starts.poke = make(chan string, maxKnown)
	s.stop.pause, s.stop.pauseNow = context.WithCancel(context.Background())
	defer s.stop.pauseNow()
	defer func() {
		var paused *PausedError
		if s.undo != nil && (rep == nil || errors.As(err, &paused)) {
			s.undo()
		}
	}()
	// The network and the data must outlive ctx, because a peer hands over its shards before it leaves.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	opened := context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })
	s.fillDefaults()
	defer s.close()
	if s.cfg.Cluster != nil {
		s.job = &job{s: s}
		if err := s.job.find(life); err != nil {
			return nil, err
		}
	}
	start, err := s.open(life)
	if err != nil {
		return nil, err
	}
	if !opened() {
		return nil, context.Cause(ctx)
	}
	return s.mode.run(ctx, start)
}

// beMember takes part in the run's log, in one membership after another, until the run ends or ctx is cancelled.
func (s *session) beMember(ctx context.Context, start entry) (*report.Report, error) {
	if kind == "daemon" {
		if err := s.checkpoints.overtake(ctx, &start); err != nil {
			return nil, err
		}
	}
	for {
		rep, err := s.participate(ctx, start)
		var stopped *swarm.StoppedError
		if !errors.As(err, &stopped) || !stopped.Gone || ctx.Err() != nil {
			return rep, err
		}
		if stopped.Banned {
			return nil, &swarm.RefusedError{Reason: stopped.Reason}
		}
		s.notice("%s: joining again as a newcomer", stopped.Reason)
		if s.cfg.OnLost != nil {
			s.cfg.OnLost(stopped.Reason)
		}
		start.Run, start.Contacts = nil, s.contacts()
		if err := s.openDevice(); err != nil {
			return nil, err
		}
	}
}

func (s *session) fillDefaults() {
	cfg := &s.cfg
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Cache == "" {
		cfg.Cache = cacheByDefault
	}
	if cfg.Peers == 0 {
		cfg.Peers = 1
	}
}

// close releases whatever the session has opened so far.
func (s *session) close() {
	if s.previewer != nil {
		s.previewer.Close()
	}
	s.copies.end()
	s.copies.server.Close()
	if s.chunks.server != nil {
		s.chunks.server.Close()
	}
	for _, server := range s.chunks.parent {
		server.Close()
	}
	if s.cfg.Joins() && s.live != nil || len(s.checkpoints.entries()) > 0 {
		s.links.needed = true
	}
	s.checkpoints.close()
	s.opened.Close()
	s.task.Close()
}
