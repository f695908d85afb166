package shoal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
	log "shoal/swarm/member"
)

const (
	leaveWait  = 3500 * time.Millisecond // how long a leaving peer waits for the others to take over its shards
	enterTries = 3                       // how often a peer tries to rejoin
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

// knows reports whether peer is a known member of the run.
func (m *member) knows(peer string) bool {
	node := m.chunks.known.Load()
	return node != nil && slices.ContainsFunc(node.Members(), func(p swarm.Member) bool { return p.Peer == peer })
}

// session runs one membership, from admission until the run ends or this peer is out of it.
func (m *member) session(ctx context.Context, start entry) (rep *Report, err error) {
	if err := m.enter(ctx, start); err != nil {
		return nil, m.missed(err)
	}
	defer m.node.Close()
	first, err := m.node.View(ctx)
	if err != nil {
		return nil, m.missed(err)
	}
	if m.out, err = m.output(); err != nil {
		return nil, err
	}
	if m.out != nil {
		defer m.out.abort()
	}
	defer m.fetchWhile(m.node.Context())()
	res, err := m.trainFrom(ctx, first)
	for errors.Is(err, fsdp.ErrRestored) || errors.Is(err, fsdp.ErrBehind) {
		if first, err = m.goBack(ctx); err == nil {
			res, err = m.trainFrom(ctx, first)
		}
	}
	if err != nil {
		return nil, m.cause(ctx, tooLarge(err))
	}
	if res.Paused {
		return m.paused(res)
	}
	if rep = m.report(res); m.out == nil || !m.keeps() {
		return rep, nil
	}
	m.out.classes = m.task.classes
	err = m.out.finish(m.task.run, m.task.identity(), m.runID, res.StateHash)
	if err != nil || m.out.moved == nil || m.cfg.Out == "" {
		return rep, err
	}
	return rep, fmt.Errorf("the trained model is in %s, since %s can't take it: %w", m.out.dir, m.cfg.Out, m.out.moved)
}

// output returns a writer for the final parameters, or nil if this peer neither wants the model nor is an heir.
func (m *member) output() (o *output, err error) {
	switch {
	case m.cfg.Out != "":
		if o, err = newOutput(m.cfg.Out, m.task.model); err != nil {
			return nil, err
		}
	case m.heir() == swarm.IsAHeir:
		o = &output{model: m.task.model}
	default:
		return nil, nil
	}
	o.spare = m.cfg.SpareOut
	return o, nil
}

// heir reports whether this peer keeps the model if all peers that asked for it have left.
func (m *member) heir() swarm.Heir {
	if m.cfg.Out == "" && m.cfg.SpareOut != nil && m.task.kept {
		return swarm.IsAHeir
	}
	return swarm.NoHeir
}

// bequeath tells the user which peer will keep the model now that this one has left.
func (m *member) bequeath() {
	if m.cfg.Out == "" {
		return
	}
	rest := slices.Clone(m.view.Load().Members)
	rest = slices.DeleteFunc(rest, func(p swarm.Member) bool { return p.Peer == m.host.Self() })
	if heirs := keepers(rest); len(heirs) > 0 {
		m.notice("the trained model will be on the machine of peer %s", swarm.Short(rest[heirs[0]].Peer))
		return
	}
	m.notice("nobody who is left will keep the trained model: to have it, join again and name a folder, as in --out ~/model")
}

// keeps reports whether this peer keeps the model in the current view.
func (m *member) keeps() bool {
	v := m.view.Load()
	return slices.Contains(keepers(v.Members), v.Rank)
}

// trainFrom trains from the start of a view until the run ends or rolls back to a checkpoint.
func (m *member) trainFrom(ctx context.Context, first swarm.Entry) (*fsdp.Result, error) {
	if err := m.follow(first); err != nil {
		return nil, err
	}
	m.entered(first.View, first.Payload)
	m.fetchAhead(m.begins())
	engine, err := m.engine(ctx, first)
	if err != nil {
		return nil, err
	}
	return m.train(ctx, engine)
}

// goBack prepares for a new engine after the run has rolled back or this peer has missed steps. It returns the entry to
// continue from. A peer that can't read the checkpoint waits until the others admit it again.
func (m *member) goBack(ctx context.Context) (first swarm.Entry, err error) {
	used := m.opened
	if err := m.openDevice(); err != nil {
		return first, err
	}
	used.Close()
	if first = m.comm.last; first.View != nil && first.View.Rank >= 0 {
		return first, nil
	}
	m.history.undo()
	if v := first.View; v != nil && m.knows(m.host.Self()) {
		m.notice("%s: this peer doesn't have all of it, and will rejoin once the others have read it", v.Reason)
	}
	first, err = m.node.View(ctx)
	return first, m.missed(err)
}

// train runs the engine. When ctx is cancelled, the engine keeps running briefly while the others take over the shards.
func (m *member) train(ctx context.Context, engine *fsdp.Engine) (*fsdp.Result, error) {
	training, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(m.node.Context(), func() { cancel(context.Cause(m.node.Context())) })()
	leaving, failed := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(leaving)
		m.leave(context.Cause(ctx), failed)
		cancel(context.Cause(ctx))
	})
	res, err := engine.Run(training)
	if err != nil && !errors.Is(err, fsdp.ErrLeft) {
		close(failed)
	}
	if !stop() {
		<-leaving
	}
	return res, err
}

// leave hands over this peer's shards. It returns when the peer is out of the run, on a timeout, or if the engine
// fails.
func (m *member) leave(why error, failed <-chan struct{}) {
	others := len(m.view.Load().Members) > 1
	if others {
		m.notice("leaving: handing this peer's shards over to the others ...")
	}
	start := time.Now()
	m.node.Leave(why.Error())
	timer := time.NewTimer(leaveWait)
	defer timer.Stop()
	select {
	case <-m.node.Left():
		switch {
		case m.node.Deserted() && others:
			m.notice("left the run, and so have all other peers: the run is over")
		case others:
			m.notice("left the run after %.1f s; the others continue", time.Since(start).Seconds())
			m.bequeath()
		}
	case <-m.node.Context().Done():
	case <-failed:
	case <-timer.C:
		m.notice("left the run before the handover was complete: the others continue with the shards they hold")
	}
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

// waits reports the number of peers to Config.OnWait until the run starts.
func (m *member) waits(have, want int) {
	if m.cfg.OnWait != nil && m.view.Load() == nil {
		m.cfg.OnWait(have, want)
	}
}

// timing returns the timeouts that mesh.timing selects.
func timing(name string) log.Timing {
	if name == "wan" {
		return log.WAN()
	}
	return log.LAN()
}

// stuck tells the user why the run is stuck. An empty reason means that it continues.
func (m *member) stuck(reason string) {
	if reason == "" {
		m.notice("the run goes on")
		return
	}
	m.notice("%s", reason)
}

// stalled tells the user what is holding up a run that isn't stuck.
func (m *member) stalled(reason string) {
	if m.pause.Err() == nil { // a pause reports its own progress
		m.notice("%s", reason)
	}
}

// entered records the start of a view. payload is the last outcome, or nil if there is none yet.
func (m *member) entered(v *swarm.View, payload []byte) {
	m.forgetLost(v)
	before := m.view.Swap(v)
	if v.Number > 1 && v.Rank >= 0 && (before == nil || before.Number != v.Number) {
		m.notice("%s: %s", v.Reason, peersInWords(len(v.Members)))
	}
	if v.Standby && (before == nil || !before.Standby) {
		m.notice("this peer is standing by: steps are shorter if the others hold the model; it computes when that helps")
	}
	step := m.begins()
	if o, err := fsdp.DecodeOutcome(payload); payload != nil && err == nil {
		if step = o.Step; o.Kind == fsdp.EntryCommit {
			step++
		}
	}
	m.history.viewed(v, step)
}

// forgetLost makes the host forget the peers that are missing from the new view.
func (m *member) forgetLost(v *swarm.View) {
	before := m.view.Load()
	if before == nil {
		return
	}
	for _, p := range before.Members {
		if !slices.ContainsFunc(v.Members, func(q swarm.Member) bool { return q.Peer == p.Peer }) {
			m.host.Forget(p.Peer)
		}
	}
}

func peersInWords(n int) string {
	if n == 1 {
		return "this peer is alone now"
	}
	return fmt.Sprintf("%d peers now", n)
}

// engine creates this peer's training engine, starting at the given entry.
func (m *member) engine(ctx context.Context, first swarm.Entry) (*fsdp.Engine, error) {
	cfg := m.task.training()
	cfg.Device, cfg.Start = m.device, engineEntry(first)
	m.comm = &comm{node: m.node, enter: m.entered, begun: m.task.attempted, restored: first.Restored}
	cfg.Comm = m.comm
	if m.cfg.wrapComm != nil {
		cfg.Comm = m.cfg.wrapComm(m.comm)
	}
	cfg.Offload = m.opened.Offload
	if m.out != nil {
		cfg.Export = m.out.add
	}
	cfg.Backups = m.task.backups()
	cfg.Trace, cfg.Stats, cfg.At = m.cfg.Trace, m.stats, m.cfg.At
	if err := m.saving(&cfg, first.Payload != nil); err != nil {
		return nil, err
	}
	if err := m.recall(ctx, &cfg, first); err != nil {
		return nil, err
	}
	if err := m.enough(&cfg); err != nil {
		return nil, err
	}
	cfg.ActivationBudget = m.activations(&cfg)
	cfg.Progress = m.progress()
	cfg.Computed = m.live.computed
	return fsdp.NewEngine(cfg)
}

// recall loads the history that precedes this peer's first step, from other members or from the checkpoint.
func (m *member) recall(ctx context.Context, cfg *fsdp.Config, first swarm.Entry) error {
	if first.Payload != nil {
		last, err := fsdp.DecodeOutcome(first.Payload)
		if err != nil {
			return err
		}
		step := last.Step
		if last.Kind == fsdp.EntryCommit {
			step++
		}
		if err := m.fetchHistory(ctx, known{step, first.View.Number}, last); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			m.cfg.Log.Warn("the report will lack what happened before this peer joined", "err", err)
			m.history.unknown(step)
		}
		m.history.viewed(first.View, step)
	} else if r := cfg.Resume; r != nil {
		m.history.set(past{Losses: r.Losses, StepHashes: r.StepHashes, Views: m.history.copy().Views})
	}
	p := m.history.copy()
	cfg.Losses, cfg.StepHashes = p.Losses, p.StepHashes
	return nil
}
