package session

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/device"
	"shoal/internal/durable"
	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/kernel"
	"shoal/peer"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm"
)

// session is one peer's part in a run.
type session struct {
	cfg        Config
	task       *task.Task
	device     kernel.Device
	opened     *device.Device // device without the wrapper for Config.Slow
	memory     int64          // bytes that this peer offers
	host       *peer.Host
	link       peer.Link // the run's link
	runID      string
	expected   *runfile.Run // in a cluster: the run file of a peer that joins
	undo       func()       // removes the folders created for Config.Out if they are empty; may be nil
	chunks     chunkService
	checkpoint *checkpoint.Checkpoint // to resume from; nil if the run starts from scratch
	lock       *checkpoint.Lock       // on Config.Checkpoint; nil if that is empty
	missing    error                  // why this peer lacks that checkpoint; it then joins after the start
	history    history
	rounds     *rounds // nil unless the run trains on islands
	live       *Live
	noticing   sync.Mutex // held during Config.OnNotice

	pause       context.Context // cancelled to request a pause
	pauseNow    func()
	pauseDirs   atomic.Pointer[[]string] // folders to try, in order, for the pause's checkpoint
	tellPausing func()                   // reports the Pausing phase to Config.Progress
	toldPausing time.Time

	desertedDirs atomic.Pointer[func() []string] // calls Config.OnDeserted once; set when this peer starts to leave

	// The current membership. A peer that was removed by mistake rejoins as a new member.
	node *swarm.Node
	view atomic.Pointer[swarm.View]
	out  *modeldir.Writer // nil: this peer doesn't keep the model
	comm *comm            // the engine's view of node
}

// Run implements shoal.Run for a configuration that has passed shoal.Config.Check.
func Run(ctx context.Context, cfg Config) (rep *report.Report, err error) {
	if cfg.Cores == 0 || cfg.Cores >= task.AllCores() {
		defer sysinfo.SpareProcs(1)()
	}
	s := &session{cfg: cfg}
	s.pause, s.pauseNow = context.WithCancel(context.Background())
	defer s.pauseNow()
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
	defer s.closeHost()
	if cfg.Cluster != nil {
		if err := s.findInCluster(life); err != nil {
			return nil, err
		}
	}
	if err := s.prepare(life); err != nil {
		s.closeCheckpoint()
		return nil, setting.Wrap(ctx, err)
	}
	defer s.close()
	start, err := s.open(life)
	if err != nil {
		return nil, err
	}
	if !opened() {
		return nil, context.Cause(ctx)
	}
	if s.computesOnly() {
		s.startLive()
		return s.work(ctx)
	}
	for {
		rep, err := s.participate(ctx, start)
		if errors.Is(err, errSlowLine) {
			s.forgetLog()
			return s.work(ctx)
		}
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
		used := s.opened
		if err := s.openDevice(); err != nil {
			return nil, err
		}
		used.Close()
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

// prepare checks the configuration and opens the device. For a new run it also opens the data and the checkpoints. It
// doesn't use the network.
func (s *session) prepare(ctx context.Context) (err error) {
	cfg := &s.cfg
	if err := cfg.checkFind(); err != nil {
		return err
	}
	if cfg.Out != "" {
		if s.undo, err = durable.MakeFolder(cfg.Out); err != nil {
			return setting.Invalid("out", err)
		}
	}
	defer func() {
		if err != nil {
			s.opened.Close()
			s.task.Close()
		}
	}()
	if cfg.Joins() { // the task comes later, from the run's description
		return s.openDevice()
	}
	if cfg.RunFile == nil {
		return errors.New("Config.RunFile is needed to start a run, Config.Link or Config.LAN to join one")
	}
	in := cfg.Inputs()
	if cfg.Resume {
		in.Original, in.Resume = checkpoint.DataOf(cfg.Checkpoint), cfg.Checkpoint
	}
	if s.task, err = task.New(ctx, *cfg.RunFile, in); err != nil {
		return err
	}
	s.task.Kept = cfg.Out != "" || cfg.SpareOut != nil
	if err := s.prepareParent(); err != nil {
		return err
	}
	s.tellData()
	s.runID = cmp.Or(s.link.Run, s.task.NewRunID()) // a cluster has chosen one already
	if err := s.openCheckpoints(ctx); err != nil {
		return err
	}
	if err := s.checkSameJob(); err != nil {
		return err
	}
	if err := s.checkOut(); err != nil {
		return err
	}
	if err := s.openDevice(); err != nil {
		return err
	}
	s.tellDevice()
	if err := s.prepareRounds(); err != nil {
		return err
	}
	if cfg.Peers == 1 && s.rounds == nil {
		alone := s.task.EngineConfig()
		if err := s.checkMemory(&alone); err != nil {
			return err
		}
	}
	return s.loadBase(ctx)
}

// checkOut checks before training that Config.Out can take the model.
func (s *session) checkOut() error {
	if s.cfg.Out == "" {
		return nil
	}
	if err := modeldir.Check(s.cfg.Out, s.task); err != nil {
		return err
	}
	if m, err := modeldir.Open(s.cfg.Out); err == nil {
		m.Close()
		s.notice("the model that is in %s will be replaced when this run ends", s.cfg.Out)
	}
	return nil
}

// close releases everything that the session has opened.
func (s *session) close() {
	if s.chunks.server != nil {
		s.chunks.server.Close()
	}
	if s.chunks.parent != nil {
		s.chunks.parent.Close()
	}
	s.closeHost()
	s.closeCheckpoint()
	s.opened.Close()
	s.task.Close()
}

// closeHost may be called twice.
func (s *session) closeHost() {
	if s.host != nil {
		s.host.Close()
	}
}
