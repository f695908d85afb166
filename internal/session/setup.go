package session

import (
	"cmp"
	"context"
	"errors"

	"shoal/internal/checkpoint"
	"shoal/internal/contact"
	"shoal/internal/durable"
	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/peer"
	"shoal/swarm"
)

// open does all that comes before this peer's first membership. The peer that starts the run and one that joins it
// differ only in where the task comes from, and so in when they need the network.
//
// What fails before the network is used can only be wrong input, and is reported as that.
func (s *session) open(ctx context.Context) (start entry, err error) {
	if err := s.prepare(ctx); err != nil {
		return start, setting.Wrap(ctx, err)
	}
	if s.cfg.Joins() {
		if start, err = s.fetchTask(ctx); err != nil {
			return start, err
		}
		if err := s.setUp(ctx); err != nil {
			return start, err
		}
		s.copies.serve()
		return start, s.checkpoints.arrive(ctx)
	}
	if err := s.setUp(ctx); err != nil {
		return start, setting.Wrap(ctx, explainCache(err, s.cfg.RunFile))
	}
	return s.offerTask(ctx)
}

// prepare checks the configuration, and builds the task of a new run.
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
	if cfg.Joins() { // the task comes later, but a device that doesn't work shows now
		return s.openDevice()
	}
	if cfg.RunFile == nil {
		return errors.New("Config.RunFile is needed to start a run, Config.Link or Config.LAN to join one")
	}
	in := s.inputs()
	if cfg.Resume {
		in.Original, in.Resume, in.Fetch = checkpoint.DataOf(cfg.Checkpoint), cfg.Checkpoint, s.fetch
	}
	if s.task, err = task.New(ctx, *cfg.RunFile, in); err != nil {
		return explainCache(err, cfg.RunFile)
	}
	s.task.Kept, s.task.SaveEvery = cfg.Out != "" || cfg.SpareOut != nil, cfg.SaveEvery
	s.task.Start = s.task.NewRunID()
	s.runID = cmp.Or(s.link.Run, s.task.Start) // a cluster has chosen one already
	s.task.RunID = s.runID
	return nil
}

// fetchTask finds the run to join, and builds the task from its description.
func (s *session) fetchTask(ctx context.Context) (start entry, err error) {
	if err := s.listen(ctx); err != nil {
		return start, err
	}
	if s.link, err = s.find(ctx, s.say); err != nil {
		return start, err
	}
	if err := s.meet(ctx); err != nil {
		return start, err
	}
	start.Contacts = []swarm.Contact{{Peer: s.link.Peer, Addrs: s.link.Addrs}}
	b, err := contact.Describe(ctx, s.host, s.transport(), s.link, s.say)
	if err != nil {
		return start, err
	}
	if s.task, err = task.ParseDescription(ctx, b, s.inputs(), s.fetch); err != nil {
		return start, err
	}
	s.runID = s.task.RunID
	return start, s.job.checkSameRun()
}

// setUp makes this peer ready for its task. The base comes last, so that nothing is downloaded in vain.
func (s *session) setUp(ctx context.Context) error {
	s.mode = chooseMode(s)
	if err := s.prepareParent(); err != nil {
		return err
	}
	s.tellData()
	if err := s.fitDevice(); err != nil {
		return err
	}
	if err := s.mode.check(); err != nil {
		return err
	}
	if err := s.checkpoints.open(ctx); err != nil {
		return err
	}
	if err := s.checkOut(); err != nil {
		return err
	}
	if err := s.loadBase(ctx); err != nil {
		return err
	}
	return s.openPreviews()
}

// checkOut checks before training that Config.Out can take the model.
func (s *session) checkOut() error {
	if s.cfg.Out == "" {
		return nil
	}
	if !onDisk {
		return setting.Invalid("out", errors.New("a browser can't save the model: leave this out"))
	}
	if err := modeldir.Check(s.cfg.Out, s.task); err != nil {
		return err
	}
	if modeldir.HasModel(s.cfg.Out) {
		s.notice("the model in %s will be replaced when this run ends, and kept under a new name if it differs", s.cfg.Out)
	}
	return nil
}

// offerTask gives a new run its link, and the description that joiners will fetch.
func (s *session) offerTask(ctx context.Context) (start entry, err error) {
	if err := s.listen(ctx); err != nil {
		return start, err
	}
	s.link.Peer, s.link.Run, s.link.Secret = s.host.Self(), s.runID, cmp.Or(s.link.Secret, peer.NewSecret())
	if s.links.dir != "" {
		s.link.Run, s.link.Secret = s.checkpoints.firstID(), s.links.Secret
		if s.link.Run != s.runID && !s.links.earlier && !s.resumes {
			s.notice("the run's link is new, since it was first started elsewhere: send it to the others, even if they wait")
		}
	}
	s.started = true
	s.starts.first.Store(int64(s.firstStep()))
	if err := s.meet(ctx); err != nil {
		return start, err
	}
	s.connectFetchers()
	s.copies.serve()
	start.Run, err = s.task.Describe(s.task.Resume)
	return start, err
}
