package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

// entry holds what a peer needs to start a run or to join one.
type entry struct {
	Run      []byte // the run's description; set only on the peer that starts it
	Contacts []swarm.Contact
}

// enter starts the run, or asks its members to admit this peer.
func (s *session) enter(ctx context.Context, start entry) (err error) {
	gathered := kind == "daemon" && s.task.Gathering
	if gathered {
		if start.Run, err = s.checkpoints.gather(ctx, start); err != nil {
			return err
		}
	}
	cfg := s.swarmConfig()
	if warning := report.Warning(s.task.Run.Precision.Reduce, s.task.Run.Precision.Exact); warning != "" {
		s.cfg.Log.Warn(warning)
		s.notice("%s", warning)
	}
	if err := s.mode.prepareEntry(ctx, start, &cfg); err != nil {
		return err
	}
	if cfg.Run = start.Run; cfg.Run != nil {
		s.node, err = swarm.Start(ctx, cfg)
	} else {
		s.node, err = s.enterBy(ctx, cfg, start.Contacts)
	}
	if err != nil {
		return err
	}
	if task.StartOf(s.node.Run()) != s.task.Start { // it began while this peer was asking the one before
		s.node.Close()
		s.starts.ahead.Store(&s.link)
		return errBehind
	}
	if gathered {
		s.copies.server.Begin(start.Run)
	}
	return s.entered(ctx, s.node)
}

// entered begins a membership. With the first, this peer begins to serve the others and to show its link.
func (s *session) entered(ctx context.Context, node *swarm.Node) error {
	s.node = node
	if again := s.chunks.node.Swap(node) != nil; again {
		s.live.attach(s)
		s.live.entered(node)
		return nil
	}
	s.serveChunks(s.link)
	s.startLive()
	s.serveParent()
	if f := s.task.Fetched; f != nil {
		f.Persist(s.onDataMissing)
	}
	if err := s.advertise(ctx, s.link); err != nil {
		return err
	}
	own := s.ownLink()
	if s.cfg.OnLink != nil && !s.cfg.Joins() {
		s.cfg.OnLink(own.String())
	}
	if s.cfg.OnOwnLink != nil {
		s.cfg.OnOwnLink(own.String())
	}
	if !s.cfg.Joins() && !s.cfg.Resume { // the page can show them while the run waits for peers
		s.startPreviews()
	}
	return nil
}

// swarmConfig adds this peer's identity, callbacks and offer to the settings from the run file.
func (s *session) swarmConfig() swarm.Config {
	cfg := s.task.SwarmConfig()
	cfg.Transport, cfg.Log, cfg.RunID, cfg.Secret = s.transport(), s.cfg.Log, s.link.Run, s.link.Secret
	cfg.Exact, cfg.History, cfg.OnStuck, cfg.OnStalled = true, s.history.encode, s.onStuck, s.onStalled
	cfg.Offer, cfg.GuestSecret, cfg.Bans = s.offer(), s.guestSecret(), s.links.now().Bans
	cfg.LastResort = "start it again, it keeps no checkpoints (checkpoint.every)"
	if s.task.Run.Checkpoint.Every > 0 || s.task.SaveEvery > 0 {
		cfg.LastResort = setting.ResumeFromLast
	}
	if s.waitsForPeers() {
		cfg.LastResort = "the peer that started the run resumes it, as soon as there are enough peers"
	}
	return cfg
}

func (s *session) offer() swarm.Offer {
	return swarm.Offer{Kind: kind, Weight: s.memory >> 20, Cores: s.cores(), Backend: s.device.Name(),
		Name: text.Name(s.cfg.Name), Previews: s.previewer != nil,
		Fingerprint: s.opened.Fingerprint, ModelHash: s.task.Fingerprint, Version: version.Version,
		Out: s.cfg.Out != "", Heir: s.heir(), Late: s.task.Resume != nil && kind != "daemon", Data: s.hasFiles(),
		Rate: peer.CipherRate(), Speed: s.task.Speed(s.device)}
}

// guestSecret returns the secret of the volunteers' link, or "" if the run takes no volunteers.
func (s *session) guestSecret() string {
	if _, admitted := s.task.Run.Trust.Checked(); !admitted {
		return ""
	}
	return s.link.For(peer.Volunteer).Secret
}

// ownLink returns the link for joining through this peer.
func (s *session) ownLink() peer.Link {
	own := s.link
	own.Peer, own.Addrs = s.host.Self(), s.host.Addrs()
	return own
}

// enterBy joins through the first contact that answers. Some contacts may be suspended or no longer in the run.
func (s *session) enterBy(ctx context.Context, cfg swarm.Config,
	contacts []swarm.Contact) (node *swarm.Node, err error) {
	ask := func(ctx context.Context, c swarm.Contact) error {
		if len(contacts) == 1 {
			return nil
		}
		_, err := swarm.Describe(ctx, s.transport(), c, s.link.Run, s.link.Secret)
		return err
	}
	for range enterTries {
		if cfg.Contact, err = firstToAnswer(ctx, contacts, ask); err == nil {
			if err := s.checkPath(ctx, *cfg.Contact); err != nil {
				return nil, err
			}
			node, err = swarm.Start(ctx, cfg)
		}
		var refused *swarm.RefusedError
		answered := err == nil || errors.As(err, &refused) || errors.Is(err, swarm.ErrDone)
		if answered || ctx.Err() != nil || len(contacts) == 1 {
			return node, err
		}
	}
	return nil, fmt.Errorf("join the run again: %w", err)
}

// firstToAnswer asks all contacts about the run at once, and returns the first that answers. If none does, it prefers
// a refusal, and then the error of a contact that may still be in the run.
func firstToAnswer(ctx context.Context, contacts []swarm.Contact,
	ask func(context.Context, swarm.Contact) error) (*swarm.Contact, error) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	type answer struct {
		from *swarm.Contact
		err  error
	}
	answers := make(chan answer, len(contacts))
	for i := range contacts {
		asking.Go(func() { answers <- answer{&contacts[i], ask(ctx, contacts[i])} })
	}
	err := errors.New("none was known")
	for i := range contacts {
		a := <-answers
		if a.err == nil {
			return a.from, nil
		}
		if _, refused := errors.AsType[*swarm.RefusedError](a.err); i == 0 || refused || deserted(err) {
			err = a.err
		}
	}
	return nil, fmt.Errorf("none of the other members answers: %w", err)
}

// contacts returns the other members, as last known.
func (s *session) contacts() (list []swarm.Contact) {
	for _, p := range s.node.Members() {
		if p.Peer != s.host.Self() {
			list = append(list, swarm.Contact{Peer: p.Peer, Addrs: p.Addrs})
		}
	}
	return list
}

// ErrEnded means that the run ended while this peer was not in it.
var ErrEnded = errors.New("the run has ended")

// explainEnded turns err into ErrEnded if the run ended while this peer was out of it. The message says how far the
// peer got.
func (s *session) explainEnded(err error) error {
	been := s.view.Load() != nil
	if !errors.Is(err, swarm.ErrDone) && !(been && deserted(err)) {
		return err
	}
	if !been {
		return fmt.Errorf("%w: this peer came too late to take part", ErrEnded)
	}
	steps := len(s.history.copy().Losses)
	text := fmt.Sprintf("took part up to step %d of %d and has no result", steps, s.task.Run.Train.Steps)
	for _, e := range slices.Backward(s.checkpoints.entries()) {
		if e.Err == nil {
			text += fmt.Sprintf("; the checkpoint of step %d is in %s", e.Step, s.checkpoints.folder())
			break
		}
	}
	return fmt.Errorf("%w without this peer, which %s%s", ErrEnded, text, s.stop.heirNote())
}

// deserted reports whether err means that the contacted peer has exited or is no longer in a run.
func deserted(err error) bool {
	return errors.Is(err, swarm.ErrRefused) || errors.Is(err, swarm.ErrNoRun)
}
