package session

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/internal/round"
	"shoal/internal/task"
	"shoal/model"
	"shoal/report"
	"shoal/swarm"
)

// site follows one membership in a run on islands, and collects what the report needs.
type site struct {
	*islands
	progress *progress
	at       func(fsdp.Point) // may be nil
	last     round.Outcome
	out      map[string]bool // devices that the user has been told are out

	began     atomic.Pointer[time.Time] // when the run stopped waiting for peers
	evaluates time.Time                 // when the current evaluation began

	missed                  int64         // samples that the run had before this membership
	first, wall, evaluating time.Duration // as in a report

	saver   *saver
	saving  sync.WaitGroup
	writing atomic.Bool // saving has a goroutine
	failing bool        // the last checkpoint was not saved
	saved   error       // how saving the pause's checkpoint went
}

// train is a site's part.
func (r *islands) train(ctx context.Context, first swarm.Entry) (rep *report.Report, err error) {
	if kind != "daemon" {
		return nil, errors.New("a browser can't be a site")
	}
	s := r.s
	k := &site{islands: r, saver: s.checkpoints.newSaver(r.asksFor), out: map[string]bool{}}
	defer k.saving.Wait()
	if err := k.loadHistory(ctx, first); err != nil {
		return nil, err
	}
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	cfg := k.config()
	cfg.OnSlowLine = r.onSlowLine(leave)
	if k.at = cfg.Engine.At; first.Payload == nil {
		cfg.Want = s.cfg.Peers
	}
	if s.job != nil { // nobody is watching, and islands can do without a peer
		cfg.WantFor = s.job.left()
	}
	own := r.roundPeer().NewSite(cfg)
	r.site.Store(own)
	r.start = nil
	var end *round.End
	defer func() {
		own.Close(end)
		r.start = own.Start()
	}()
	var last *round.Outcome
	err = s.stop.trainUntilOut(ctx, func(ctx context.Context) (paused bool, err error) {
		last, err = own.Run(ctx, first)
		return err == nil && last.Pausing, err
	})
	if err != nil {
		return nil, k.saver.saveOnTheWayOut(s.cause(ctx, task.ExplainMemory(err)), k.ownState(own.Start()))
	}
	rep = k.report(last)
	end = &round.End{Paused: last.Pausing}
	if end.Report, err = json.Marshal(rep); err != nil {
		return nil, err
	}
	if last.Pausing {
		return k.paused(rep)
	}
	return rep, s.finish(rep)
}

// asksFor reports whether the run file asks for the checkpoint of a round that ends with this step. It does for the
// last one, so that `shoal check` can reach the trained model.
func (r *islands) asksFor(step int) bool {
	every := r.s.task.Run.Checkpoint.Every
	return every > 0 && step == r.rules.Hyper.Steps || r.rules.Due(every, step)
}

// ownState returns the start that this site has, as something to save.
func (k *site) ownState(start *island.Start) ownState {
	step := start.Position.Step
	history := k.history()
	current := len(history.Losses) == step // a newcomer's start may be from an earlier round
	return ownState{step: step, some: current, all: current, save: func() (bool, error) {
		k.saving.Wait()
		return true, k.saver.SaveStart(k.rules, start, history)
	}}
}

func (k *site) loadHistory(ctx context.Context, first swarm.Entry) error {
	s := k.s
	k.last.Step = s.firstStep()
	if first.Payload != nil {
		o, err := round.DecodeOutcome(first.Payload)
		if err != nil {
			return err
		}
		k.last, k.missed = *o, o.Samples
		at := standing{steps: o.Step, samples: o.Samples}
		if k.rules.Hyper.EvalEvery > 0 {
			at.evaluation = o.Evaluation
		}
		if err := s.joinHistory(ctx, first.View, at); err != nil {
			return err
		}
	}
	k.progress = s.newProgress(k.rules.Hyper)
	return nil
}

func (k *site) config() round.SiteConfig {
	s := k.s
	checked, _ := s.task.Run.Trust.Checked()
	return round.SiteConfig{Computer: k.computer(), Node: s.node, Start: k.start, GuestSecret: s.guestSecret(),
		Checked: checked, Pause: s.stop.pause, OnEntry: k.onEntry, OnDevices: k.onDevices, Finish: k.finish,
		OnEvaluate: func(ctx context.Context) {
			s.task.BeginAttempt(ctx)
			k.evaluates = time.Now()
			k.progress.tell(Evaluating)
			k.show(ctx, k.site.Load().Start(), false)
		},
		Note: func() []byte { return s.note(false) },
		Status: func() []byte {
			status := s.live.Status()
			status.PID, status.Traffic = 0, nil
			b, _ := json.Marshal(status) // plain fields only
			return b
		}}
}

func (k *site) onDevices(have int, waiting bool) {
	s := k.s
	k.devices.Store(int64(have))
	if k.missing.Store(0); waiting {
		k.missing.Store(int64(max(0, s.cfg.Peers-have)))
	}
	if k.began.Load() != nil {
		return
	}
	switch missing := have < s.cfg.Peers; {
	case s.cfg.Joins():
	case missing && !waiting:
		s.notice("only %d of %d peers have come: starting without the others, who may still join", have, s.cfg.Peers)
	case s.cfg.OnWait != nil && missing == waiting: // with all of them there, the log may need a moment longer
		s.cfg.OnWait(have, s.cfg.Peers)
	}
	if !waiting {
		k.began.Store(new(time.Now()))
		s.notice("training on %d islands, in rounds of %d steps", k.rules.Islands, k.rules.Inner)
	}
}

// onEntry records what an entry of the log says.
func (k *site) onEntry(e swarm.Entry, o *round.Outcome, start *island.Start) {
	s := k.s
	if o == nil {
		o = &k.last
	}
	for _, d := range slices.Concat(o.Devices, o.Idle) {
		s.learnName(d.Peer, d.Name)
	}
	for _, note := range o.Told {
		s.history.told(note)
	}
	stepped := o.Step > k.last.Step
	if k.last = *o; stepped {
		k.onRound(o, start)
	}
	if v := o.Evaluation; v != nil && !k.evaluates.IsZero() && v.Step == o.Step {
		if k.rules.Hyper.EvalEvery > 0 {
			k.evaluating += time.Since(k.evaluates)
			k.progress.evaluated(v)
		}
		k.evaluates = time.Time{}
	}
	for _, d := range o.Devices {
		if d.Out != "" && !k.out[d.Peer] && d.Role != round.AsSite {
			s.notice("peer %s is out of the run: it %s", swarm.Short(d.Peer), d.Out)
		}
		k.out[d.Peer] = d.Out != ""
	}
	s.stop.agreed.Store(o.Pausing)
	if e.View != nil {
		s.enterView(e.View, o.Step)
	}
}

// onRound records a round that has been committed.
func (k *site) onRound(o *round.Outcome, start *island.Start) {
	s, p := k.s, k.progress
	k.began.CompareAndSwap(nil, &p.start)
	began := *k.began.Load()
	if k.wall == 0 {
		k.first, p.now.Elapsed = time.Since(began), max(p.now.Elapsed, began.Sub(p.start))
		k.evaluating = 0 // the evaluation before the first step overlaps with the wait for peers
	}
	k.wall = time.Since(began) - k.evaluating
	s.history.addSteps(o.Losses, fsdp.StepHash{Step: o.Step, Hash: o.StateHash}, o.Samples)
	k.tellRound(p, o.Step, o.Losses, o.Samples)
	if s.previewer != nil {
		s.previewer.Advance(o.Step)
	}
	if o.Save {
		s.checkpoints.clock.called()
	}
	if start != nil && (k.asksFor(o.Step) || o.Save && !k.writing.Load()) {
		k.saveMeanwhile(start)
	}
}

// saveMeanwhile saves a start while the next islands are computed.
func (k *site) saveMeanwhile(start *island.Start) {
	s, step := k.s, start.Position.Step
	k.saving.Wait()
	tell := func(err error) {
		if err != nil && !errors.Is(err, errNoCheckpoints) && !k.failing {
			s.notice("the checkpoint of step %d was not saved, but training continues: %v", step, err)
		}
		k.failing = err != nil
	}
	if err := k.saver.inFolder(step, func() error { return nil }); err != nil {
		tell(err)
		return
	}
	if k.at != nil {
		k.at(fsdp.Point{Step: step - 1, Phase: fsdp.PhaseCheckpoint, Unit: -1})
	}
	history, saver := k.history(), k.saver.Saver
	saver.Wrote = nil
	k.writing.Store(true)
	k.saving.Go(func() {
		defer k.writing.Store(false)
		began := time.Now()
		tell(saver.SaveStart(k.rules, start, history))
		s.checkpoints.clock.took(time.Since(began))
	})
}

func (k *site) history() *fsdp.Part {
	past := k.s.history.copy()
	return &fsdp.Part{Losses: past.Losses, StepHashes: past.StepHashes, Evaluations: past.Evaluations,
		Story: k.story().encode()}
}

// finish saves the checkpoint of a pause, or hands over the trained model.
func (k *site) finish(start *island.Start, paused bool) (row []byte, err error) {
	s := k.s
	k.saving.Wait()
	if !paused {
		k.show(s.node.Context(), start, true)
	}
	switch step := start.Position.Step; {
	case paused && step > 0:
		k.saver.Wrote = func() { s.node.Untimed(); s.stop.onSaveProgress() }
		k.saved = k.saver.inFolder(step, func() error { return k.saver.SaveStart(k.rules, start, k.history()) })
	case !paused && s.out != nil && s.keepsModel():
		err = k.rules.EachTensor(start, func(p model.Param, values []float32) error {
			s.node.Untimed()
			return s.out.Add(p, values)
		})
	}
	_, update := k.rules.Sizes()
	params := int64(len(start.Params))
	return s.encodeRow(report.Peer{ParametersOwned: params, ParameterBytes: 4 * params, OptimizerBytes: update,
		Samples: s.live.Computed(), FirstMS: report.InMillis(k.first), Timeline: []report.Span{}}), err
}

// report builds the run's report from the log's last outcome.
func (k *site) report(o *round.Outcome) *report.Report {
	past := k.s.history.copy()
	end := ending{losses: past.Losses, stepHashes: past.StepHashes, evaluations: past.Evaluations,
		stateHash: o.StateHash.String(), rows: o.Rows, samples: o.Samples - k.missed, wall: k.wall,
		evaluating: k.evaluating}
	if v := o.Evaluation; v != nil && !o.Pausing {
		end.final = finalEval(v.Loss(), v.Correct, v.Count)
	}
	rep := k.s.report(end)
	rep.Strategy, rep.Islands = islandsStrategy, &report.Islands{Islands: k.rules.Islands, Inner: k.rules.Inner,
		Volunteers: k.s.task.Run.Trust.Volunteers, Devices: []report.Device{}}
	here := peersOf(k.s.view.Load())
	for _, peer := range o.Here {
		here[peer] = true
	}
	rep.Contributors = ranked(k.story().Credits, here)
	for _, d := range k.last.Devices {
		rep.Islands.Devices = append(rep.Islands.Devices, reportDevice(d))
	}
	slices.SortStableFunc(rep.Islands.Devices, func(a, b report.Device) int { return b.Islands - a.Islands })
	return rep
}

// islandsStrategy takes the place of mesh.strategy, which has no effect on islands.
const islandsStrategy = "islands"

// paused returns the partial report and the PausedError.
func (k *site) paused(rep *report.Report) (*report.Report, error) {
	e := &PausedError{Step: k.last.Step, Steps: k.rules.Hyper.Steps, Dir: k.saver.Dir, Err: k.saved}
	switch {
	case e.Step == 0:
		return nil, &PausedError{Steps: e.Steps}
	case errors.Is(e.Err, errNoCheckpoints) && k.s.stop.dirs.Load() == nil:
		e.Err = nil // the site that asked for the pause has saved it
	case e.Err != nil:
		e.Dir = ""
	}
	return rep, e
}
