package shoal

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/device"
	"shoal/internal/durable"
	"shoal/internal/sysinfo"
	"shoal/kernel"
	"shoal/peer"
	"shoal/swarm"
)

// member is one peer's part in a run.
type member struct {
	cfg        Config
	task       *task
	device     kernel.Device
	opened     *device.Device // device without the wrapper for Config.Slow
	memory     int64          // bytes that this peer offers
	host       *peer.Host
	link       peer.Link // the run's link
	runID      string
	undo       func() // removes the folders created for Config.Out if they are empty; may be nil
	chunks     exchange
	checkpoint *checkpoint.Checkpoint // to resume from; nil if the run starts from scratch
	lock       *checkpoint.Lock       // on Config.Checkpoint; nil if that is empty
	missing    error                  // why this peer lacks that checkpoint; it then joins after the start
	history    history
	live       *Live

	pause       context.Context // cancelled to request a pause
	pauseNow    func()
	pauseDirs   atomic.Pointer[[]string] // folders to try, in order, for the pause's checkpoint
	tellPausing func()                   // reports the Pausing phase to Config.Progress
	toldPausing time.Time

	// The current membership. A peer that was removed by mistake rejoins as a new member.
	node *swarm.Node
	view atomic.Pointer[swarm.View]
	out  *output // nil: this peer doesn't keep the model
	comm *comm   // the engine's view of node
}

func run(ctx context.Context, cfg Config) (rep *Report, err error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	if cfg.Cores == 0 || cfg.Cores >= allCores() {
		defer sysinfo.SpareProcs(1)()
	}
	m := &member{cfg: cfg}
	m.pause, m.pauseNow = context.WithCancel(context.Background())
	defer m.pauseNow()
	defer func() {
		var paused *PausedError
		if m.undo != nil && (rep == nil || errors.As(err, &paused)) {
			m.undo()
		}
	}()
	// The network and the data must outlive ctx, because a peer that leaves first hands over its shards.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	opened := context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })
	if err := m.prepare(life); err != nil {
		m.closeCheckpoint()
		return nil, configError(ctx, err)
	}
	defer m.close()
	start, err := m.open(life)
	if err != nil {
		return nil, err
	}
	if !opened() {
		return nil, context.Cause(ctx)
	}
	for {
		rep, err := m.session(ctx, start)
		var stopped *swarm.StoppedError
		if !errors.As(err, &stopped) || !stopped.Gone || ctx.Err() != nil {
			return rep, err
		}
		if stopped.Banned {
			return nil, &swarm.RefusedError{Reason: stopped.Reason}
		}
		m.notice("%s: joining again as a newcomer", stopped.Reason)
		if m.cfg.OnLost != nil {
			m.cfg.OnLost(stopped.Reason)
		}
		start.Run, start.Contacts = nil, m.contacts()
		used := m.opened
		if err := m.openDevice(); err != nil {
			return nil, err
		}
		used.Close()
	}
}

// prepare checks the configuration and opens the device. For a new run it also opens the data and the checkpoints. It
// doesn't use the network.
func (m *member) prepare(ctx context.Context) (err error) {
	cfg := &m.cfg
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Cache == "" {
		cfg.Cache = cacheByDefault
	}
	if cfg.Peers == 0 {
		cfg.Peers = 1
	}
	if err := cfg.checkFind(); err != nil {
		return err
	}
	if cfg.Out != "" {
		if m.undo, err = durable.MakeFolder(cfg.Out); err != nil {
			return &ConfigError{"out", err}
		}
	}
	defer func() {
		if err != nil {
			m.opened.Close()
			m.task.close()
		}
	}()
	if cfg.joins() { // the task comes later, from the run's description
		return m.openDevice()
	}
	if cfg.RunFile == nil {
		return errors.New("Config.RunFile is needed to start a run, Config.Link or Config.LAN to join one")
	}
	if cfg.Resume {
		cfg.began = checkpoint.DataOf(cfg.Checkpoint)
	}
	if m.task, err = newTask(ctx, *cfg.RunFile, *cfg); err != nil {
		return err
	}
	m.task.kept = cfg.Out != "" || cfg.SpareOut != nil
	m.tellData()
	m.runID = m.task.newRunID()
	if err := m.openCheckpoints(ctx); err != nil {
		return err
	}
	if cfg.Out != "" {
		if err := checkOut(cfg.Out, m.task.model); err != nil {
			return err
		}
	}
	if err := m.openDevice(); err != nil {
		return err
	}
	m.tellDevice()
	if cfg.Peers == 1 {
		alone := m.task.training()
		return m.enough(&alone)
	}
	return nil
}

// close releases everything that the session has opened.
func (m *member) close() {
	if m.chunks.server != nil {
		m.chunks.server.Close()
	}
	if m.host != nil {
		m.host.Close()
	}
	m.closeCheckpoint()
	m.opened.Close()
	m.task.close()
}
