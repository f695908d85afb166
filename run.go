package shoal

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/device"
	"shoal/internal/durable"
	"shoal/internal/sysinfo"
	"shoal/kernel"
	"shoal/peer"
	"shoal/swarm"
)

// member is one peer's part in a run while it lasts.
type member struct {
	cfg        Config
	task       *task
	device     kernel.Device
	opened     *device.Device // the same, as it was opened
	memory     int64          // bytes that this peer offers
	host       *peer.Host
	link       peer.Link // of the run
	runID      string
	undo       func() // removes the folders that were made for it, if nothing came into them; nil if there are none
	chunks     exchange
	checkpoint *checkpoint.Checkpoint // that the run goes on from; nil: it begins afresh
	lock       *checkpoint.Lock       // on Config.Checkpoint; nil without
	missing    error                  // why a peer that joins has no such checkpoint: it comes in once the run has begun
	history    history
	live       *Live

	pause       context.Context // ends when the run is to be paused
	pauseNow    func()
	pauseDirs   atomic.Pointer[[]string] // where its checkpoint goes: into the first that takes it
	tellPausing func()                   // tells Config.Progress
	toldPausing time.Time

	// Of this membership: a peer that was taken out by mistake joins again as another member.
	node *swarm.Node
	view atomic.Pointer[swarm.View]
	out  *output // nil: this peer doesn't keep the model
	comm *comm   // of the engine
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
	// What is opened lasts until this peer is out of the run, which is some time after ctx has ended.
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

// prepare checks the configuration and opens the device and the network, but talks to nobody.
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
	if cfg.joins() { // and learns later what is trained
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

// cores is how many this peer computes with.
func (m *member) cores() int {
	if d, ok := m.device.(interface{ Workers() int }); ok { // a browser may give fewer than were asked for
		return d.Workers()
	}
	if m.cfg.Cores > 0 {
		return m.cfg.Cores
	}
	return allCores()
}

// cause prefers what the log says about the end of the run to what a stream said when it broke.
func (m *member) cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, fsdp.ErrLeft) {
		m.node.Status() // waits for the log, which says that this peer is out first, and why a moment later
	}
	if stopped := m.node.Err(); stopped != nil {
		err = stopped
	} else if errors.Is(err, fsdp.ErrLeft) {
		err = &swarm.StoppedError{Rank: -1, Local: true, Gone: true, Reason: "the others went on without this peer"}
	}
	return err
}

// close ends this peer's part.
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

func (m *member) closeCheckpoint() {
	if m.checkpoint != nil {
		m.checkpoint.Close()
	}
	m.lock.Close()
}
