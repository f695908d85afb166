package shoal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/internal/checkpoint"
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

// open connects to the network. A joining peer also fetches the run's description, but doesn't become a member yet.
func (m *member) open(ctx context.Context) (start entry, err error) {
	m.host, err = peer.New(ctx, peer.Config{Identity: m.cfg.Identity, Listen: m.cfg.Listen, Announce: m.cfg.Announce,
		Version: version.Version, Log: m.cfg.Log})
	if err != nil {
		return start, err
	}
	m.host.RelayFor(m.knows)
	if m.cfg.OnSelf != nil {
		m.cfg.OnSelf(m.host.Self())
	}
	if !m.cfg.joins() {
		m.link = peer.Link{Peer: m.host.Self(), Addrs: m.host.Addrs(), Run: m.runID, Secret: peer.NewSecret()}
		start.Run, err = m.task.describe(m.task.resume)
		return start, err
	}
	if m.link, err = m.find(ctx); err != nil {
		return start, err
	}
	contact := swarm.Contact{Peer: m.link.Peer, Addrs: m.link.Addrs}
	start.Contacts = []swarm.Contact{contact}
	b, err := swarm.Describe(ctx, m.transport(), contact, m.link.Run, m.link.Secret)
	if errors.Is(err, peer.ErrUnreachable) {
		why := "is the run over, or a firewall in between?"
		if errors.Is(err, peer.ErrHere) {
			why = "it has ended, or it is on another machine, which has to name an address that leads there (shoal up --announce HOST:PORT)."
		}
		return start, fmt.Errorf("%w: %s Any other peer of the run will do: its link, or shoal join %s --via HOST:PORT", err, why, m.link.Invitation())
	}
	if err != nil {
		return start, err
	}
	if m.task, err = parseDescription(ctx, b, m.cfg, m.fetcher(m.link)); err != nil {
		return start, err
	}
	m.tellData()
	if err := m.suitDevice(); err != nil {
		return start, err
	}
	m.runID = m.link.Run
	if m.cfg.Out != "" {
		if err := checkOut(m.cfg.Out, m.task.model); err != nil {
			return start, err
		}
	}
	return start, m.joinCheckpoints()
}

// enter starts the run, or asks its members to admit this peer.
func (m *member) enter(ctx context.Context, start entry) (err error) {
	cfg := m.swarmConfig()
	if cfg.Run = start.Run; cfg.Run != nil {
		if m.task.resume != nil {
			cfg.Saved = &swarm.Saved{Name: m.task.resume.Manifest, Step: m.task.resume.Position.Step, Run: start.Run}
		}
		m.node, err = swarm.Start(ctx, cfg)
	} else {
		m.node, err = m.enterBy(ctx, cfg, start.Contacts)
	}
	if err != nil {
		return err
	}
	again := m.chunks.known.Swap(m.node) != nil
	if again {
		m.live.belongs(m)
		m.live.entered(m.node)
		return nil
	}
	m.giveChunks(m.link)
	m.tellLive()
	if f := m.task.fetched; f != nil {
		f.Persist(m.lacks)
	}
	if err := m.beFound(ctx, m.link); err != nil {
		return err
	}
	own := m.ownLink()
	if m.cfg.OnLink != nil && !m.cfg.joins() {
		m.cfg.OnLink(own.String())
	}
	if m.cfg.OnOwnLink != nil {
		m.cfg.OnOwnLink(own.String())
	}
	return nil
}

func (m *member) swarmConfig() swarm.Config {
	mesh := m.task.run.Mesh
	cfg := swarm.Config{
		Transport: m.transport(), Log: m.cfg.Log, RunID: m.link.Run, Secret: m.link.Secret,
		Peers: m.cfg.Peers, OnWait: m.waits, OnStuck: m.stuck, OnStalled: m.stalled, Exact: true,
		Judge: m.judge(), Standby: m.task.standby(), Room: m.task.room(),
		Packing: m.task.run.Wire.Packing, Timing: timing(mesh.Timing),
		Backups: m.task.backups(), Ranges: m.task.ranges(), History: m.history.encode,
		Offer: swarm.Offer{Kind: kind, Weight: m.memory >> 20, Cores: m.cores(), Backend: m.device.Name(),
			Fingerprint: m.opened.Fingerprint, ModelHash: m.task.fingerprint, Version: version.Version,
			Out: m.cfg.Out != "", Heir: m.heir(),
			Late: m.missing != nil, Data: m.hasFiles(), Rate: peer.CipherRate()},
	}
	cfg.LastResort = "start it again, it keeps no checkpoints (checkpoint.every)"
	if m.task.run.Checkpoint.Every > 0 {
		cfg.LastResort = "go on from the last checkpoint with shoal up --resume"
	}
	cfg.Timing.LostAfter = int(time.Duration(mesh.LostAfter) * time.Second / swarm.Tick)
	if warning := report.Warning(m.task.run.Precision.Reduce, m.task.run.Precision.Exact); warning != "" {
		m.cfg.Log.Warn(warning)
		m.notice("%s", warning)
	}
	return cfg
}

// ownLink returns the link for joining through this peer.
func (m *member) ownLink() peer.Link {
	own := m.link
	own.Peer, own.Addrs = m.host.Self(), m.host.Addrs()
	return own
}

// enterBy joins through the first contact that answers. Some contacts may be suspended or no longer in the run.
func (m *member) enterBy(ctx context.Context, cfg swarm.Config,
	contacts []swarm.Contact) (node *swarm.Node, err error) {
	for range enterTries {
		if cfg.Contact, err = firstToAnswer(ctx, cfg, contacts); err == nil {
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
// the error of a contact that may still be in the run.
func firstToAnswer(ctx context.Context, cfg swarm.Config, contacts []swarm.Contact) (*swarm.Contact, error) {
	if len(contacts) == 1 {
		return &contacts[0], nil
	}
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
		asking.Go(func() {
			_, err := swarm.Describe(ctx, cfg.Transport, contacts[i], cfg.RunID, cfg.Secret)
			answers <- answer{&contacts[i], err}
		})
	}
	err := errors.New("none was known")
	for i := range contacts {
		a := <-answers
		if a.err == nil {
			return a.from, nil
		}
		if i == 0 || deserted(err) {
			err = a.err
		}
	}
	return nil, fmt.Errorf("none of the other members answers: %w", err)
}

// contacts returns the other members, as last known.
func (m *member) contacts() (list []swarm.Contact) {
	for _, p := range m.node.Members() {
		if p.Peer != m.host.Self() {
			list = append(list, swarm.Contact{Peer: p.Peer, Addrs: p.Addrs})
		}
	}
	return list
}

// missed turns err into ErrEnded if the run ended while this peer was out of it. The message says how far the peer got.
func (m *member) missed(err error) error {
	been := m.view.Load() != nil
	if !errors.Is(err, swarm.ErrDone) && !(been && deserted(err)) {
		return err
	}
	if !been {
		return fmt.Errorf("%w: this peer came too late to take part", ErrEnded)
	}
	steps := len(m.history.copy().Losses)
	text := fmt.Sprintf("took part up to step %d of %d and has no result", steps, m.task.run.Train.Steps)
	if list, err := checkpoint.List(m.cfg.Checkpoint); m.cfg.Checkpoint != "" && err == nil {
		for _, e := range slices.Backward(list) {
			if e.Err == nil {
				text += fmt.Sprintf("; the checkpoint of step %d is in %s", e.Step, m.cfg.Checkpoint)
				break
			}
		}
	}
	return fmt.Errorf("%w without this peer, which %s", ErrEnded, text)
}

// deserted reports whether err means that the contacted peer has exited or is no longer in a run.
func deserted(err error) bool {
	return errors.Is(err, swarm.ErrRefused) || errors.Is(err, swarm.ErrNoRun)
}
