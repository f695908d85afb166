package shoal

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/fsdp"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
	"shoal/kernel"
	"shoal/report"
	log "shoal/swarm/member"
)

// progress returns the engine's callback for outcomes. It records each step and calls Config.Progress. After the last
// step it also announces the next phase.
func (m *member) progress() func(*fsdp.Outcome, []float64, []fsdp.StepHash) {
	p := Progress{Phase: Training, Steps: m.task.run.Train.Steps}
	p.Samples = m.history.copy().Samples
	start := time.Now()
	tell := func(phase Phase) {
		if m.cfg.Progress != nil {
			p.Phase, p.Elapsed, p.Peers = phase, time.Since(start), len(m.view.Load().Members)
			m.cfg.Progress(p)
		}
	}
	m.tellPausing = func() { tell(Pausing) }
	if m.out != nil {
		m.out.began = func() { tell(Saving) }
	}
	return func(o *fsdp.Outcome, losses []float64, hashes []fsdp.StepHash) {
		if o.Kind == fsdp.EntryRetry {
			m.live.retried()
		}
		if o.Kind != fsdp.EntryCommit {
			return
		}
		if o.Skipped {
			m.cfg.Log.Warn("step without an update: its gradient is not finite", "step", o.Step+1, "in a row", o.Bad)
		}
		m.history.committed(o, losses, hashes)
		p.Step, p.Loss = o.Step+1, o.Loss
		p.Samples += o.Samples
		m.live.committed(p.Step, p.Samples, o.Samples, p.Loss)
		m.fetchAhead(p.Step)
		tell(Training)
		if p.Step == p.Steps && m.task.eval != nil {
			tell(Evaluating)
		}
	}
}

// stats returns this peer's row of the report, encoded for the other members.
func (m *member) stats(res *fsdp.Result) []byte {
	meter, traffic := m.device.Meter(), m.node.Stats()
	chunksSent, chunksReceived := m.chunkBytes()
	b, err := json.Marshal(report.Peer{
		Rank: m.view.Load().Rank, PeerID: m.host.Self(), Kind: kind, Backend: m.device.Name(),
		StandingBy:      m.view.Load().Standby && res.BackupBytes == 0,
		ParametersOwned: int64(res.Owned), ParameterBytes: res.ParameterBytes, GradientBytes: res.GradientBytes,
		OptimizerBytes: res.OptimizerBytes, BackupBytes: meter.Live(kernel.Backups),
		GatheredPeakBytes:   meter.Peak(kernel.Gathered),
		GradientPeakBytes:   meter.Peak(kernel.GradientWork) + res.GradientBytes,
		ActivationPeakBytes: meter.Peak(kernel.Activations), RSSPeakBytes: sysinfo.PeakRSS(),
		BytesSent:     traffic.BytesSent + traffic.ControlSent + chunksSent,
		BytesReceived: traffic.BytesReceived + traffic.ControlReceived + chunksReceived,
		ControlSent:   traffic.ControlSent, ControlReceived: traffic.ControlReceived,
		PayloadRawBytes: traffic.PayloadRaw, PayloadWireBytes: traffic.PayloadWire,
		Samples: res.Samples, StepsComputed: res.Computed, Retries: res.Retries,
		FirstMS: report.InMillis(res.First), Steps: res.Steps,
		TimeMS: report.NewTimes(res.Times), Timeline: report.NewTimeline(res.Timeline),
	})
	if err != nil {
		return nil
	}
	return b
}

// report builds the run's report from the result, which all members share.
func (m *member) report(res *fsdp.Result) *Report {
	r := &Report{
		Version: report.Version, Name: text.Line(m.task.run.Name), RunID: m.runID, Strategy: m.task.run.Mesh.Strategy,
		Reduce: m.task.run.Precision.Reduce, Exact: m.task.run.Precision.Exact,
		Steps: len(res.Losses), Loss: report.Losses(res.Losses), StateHash: res.StateHash,
		StepHashes:        map[string]string{},
		KernelFingerprint: m.opened.Fingerprint, WallSeconds: res.Wall.Seconds(), ResumedStep: m.begins(),
		TimelineStep: fsdp.TimelineStep(m.task.run.Train.Steps) + 1,
	}
	if r.LossUnit = report.PerLabel; m.task.run.Model.Type == "gpt" {
		r.LossUnit = report.PerToken
	}
	for i, p := range m.view.Load().Members {
		var row report.Peer
		if i >= len(res.MemberRows) || json.Unmarshal(res.MemberRows[i], &row) != nil || row.Rank != i {
			m.notice("the report lacks the figures of peer %s (rank %d): what it sent can't be read", p.Short(), i)
			row = report.Peer{Rank: i, PeerID: p.Peer, Kind: p.Offer.Kind, Backend: p.Offer.Backend}
		}
		row.PeerID, row.Kind, row.Backend = text.Line(row.PeerID), text.Line(row.Kind), text.Line(row.Backend)
		r.Peers = append(r.Peers, row)
	}
	r.ModelParameters = int64(fsdp.NewLayout(m.task.model, m.task.frozen).Parameters())
	if res.Wall > 0 {
		r.SamplesPerSecond = float64(max(0, res.RunSamples-res.Missed)) / res.Wall.Seconds()
	}
	for _, h := range res.StepHashes {
		r.StepHashes[strconv.Itoa(h.Step)] = h.Hash.String()
	}
	if res.EvalCount > 0 {
		r.Eval = &report.Eval{Accuracy: float64(res.Correct) / float64(res.EvalCount), Loss: report.Number(res.EvalLoss)}
	}
	r.Views = m.history.copy().Views
	r.Tainted = slices.ContainsFunc(r.Views, func(v report.View) bool { return strings.HasSuffix(v.Reason, log.Tainted) })
	r.Plan = m.planned(r)
	return r
}

// planned compares a run with its forecast. It returns nil unless the formulas apply: the run had a single view from
// its first step on, and no peer stood by.
func (m *member) planned(r *Report) *report.Plan {
	spared := slices.ContainsFunc(r.Peers, func(p report.Peer) bool { return p.StandingBy })
	if spared || len(r.Views) != 1 || r.ResumedStep > 0 || r.Steps == 0 {
		return nil
	}
	v := m.view.Load()
	f := m.task.forecast(viewsOf(len(v.Members), v.Place))
	rest, received := r.Measured()
	return &report.Plan{Rest: report.Compared{Planned: float64(f.rest), Measured: rest},
		Received: report.Compared{Planned: math.Round(f.run / float64(r.Steps)), Measured: math.Round(received)}}
}
