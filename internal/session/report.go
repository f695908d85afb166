package session

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/fsdp"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
	"shoal/kernel"
	"shoal/report"
	"shoal/swarm/member"
)

// encodeRow completes this peer's row of the report, and encodes it for the other members. p has what the mode counts.
func (s *session) encodeRow(p report.Peer) []byte {
	p.Rank, p.PeerID, p.Kind, p.Backend = s.view.Load().Rank, s.host.Self(), kind, s.device.Name()

	meter := s.device.Meter()
	p.BackupBytes, p.BaseBytes, p.RSSPeakBytes = meter.Live(kernel.Backups), s.task.Base.Held(), sysinfo.PeakRSS()
	p.GatheredPeakBytes, p.ActivationPeakBytes = meter.Peak(kernel.Gathered), meter.Peak(kernel.Activations)
	p.GradientPeakBytes = meter.Peak(kernel.GradientWork) + p.GradientBytes

	log := s.node.Stats()
	sent, received := s.chunkBytes()
	for _, own := range s.mode.traffic() {
		sent, received = sent+own.Sent, received+own.Received
	}
	p.BytesSent, p.BytesReceived = sent+log.BytesSent+log.ControlSent, received+log.BytesReceived+log.ControlReceived
	p.ControlSent, p.ControlReceived = log.ControlSent, log.ControlReceived
	p.PayloadRawBytes, p.PayloadWireBytes = log.PayloadRaw, log.PayloadWire
	p.ParentBytes, p.CarriedBytes, p.CarriedPeers = s.parentBytes(), s.host.Relaying().Bytes, s.carriedPeers()
	b, err := json.Marshal(p)
	if err != nil {
		return nil
	}
	return b
}

// An ending is what any mode knows when a run has finished or paused.
type ending struct {
	losses      []float64
	stepHashes  []fsdp.StepHash
	evaluations []fsdp.Evaluation
	stateHash   string
	final       *report.Eval // the trained model on the held-out samples; may be nil
	rows        [][]byte     // from each member's encodeRow, in rank order

	samples          int64         // committed during wall
	wall, evaluating time.Duration // wall doesn't include evaluating
}

// finalEval returns the report's form of an evaluation of count labels, or nil if there were none.
func finalEval(loss float64, correct, count int64) *report.Eval {
	if count == 0 {
		return nil
	}
	return &report.Eval{Accuracy: float64(correct) / float64(count), Loss: report.Number(loss)}
}

// report builds the parts of the run's report that all modes have.
func (s *session) report(end ending) *report.Report {
	r := &report.Report{
		Version: report.Version, Name: text.Line(s.task.Run.Name), RunID: s.runID, Strategy: s.task.Run.Mesh.Strategy,
		Reduce: s.task.Run.Precision.Reduce, Exact: s.task.Run.Precision.Exact,
		Steps: len(end.losses), Loss: report.Losses(end.losses), StateHash: end.stateHash,
		StepHashes:        map[string]string{},
		KernelFingerprint: s.opened.Fingerprint, WallSeconds: end.wall.Seconds(), ResumedStep: s.firstStep(),
		TimelineStep: fsdp.TimelineStep(s.task.Run.Train.Steps) + 1,
	}
	if r.LossUnit = report.PerLabel; s.task.Run.Model.Language() {
		r.LossUnit = report.PerToken
	}
	for i, p := range s.view.Load().Members {
		var row report.Peer
		if i >= len(end.rows) || json.Unmarshal(end.rows[i], &row) != nil || row.Rank != i {
			s.notice("the report lacks the figures of peer %s (rank %d): what it sent can't be read", p.Short(), i)
			row = report.Peer{Rank: i, PeerID: p.Peer, Kind: p.Offer.Kind, Backend: p.Offer.Backend}
		}
		row.PeerID, row.Kind, row.Backend = text.Line(row.PeerID), text.Line(row.Kind), text.Line(row.Backend)
		row.Name = text.Name(p.Offer.Name)
		r.Peers = append(r.Peers, row)
	}
	story := s.history.story()
	r.About, r.By = text.Line(s.task.Run.About), text.Line(s.task.Run.By)
	r.Previews, r.Contributors = story.Previews, ranked(story.Credits, peersOf(s.view.Load()))
	r.Parent = s.reportParent()
	if l := s.task.Run.LoRA; l.On() {
		r.LoRA = &report.LoRA{Rank: l.Rank, Alpha: l.Alpha, Targets: l.Targets, Blocks: l.Blocks, Base: l.Base}
	}
	r.ModelParameters = int64(s.task.Layout().Parameters())
	if end.wall > 0 {
		r.SamplesPerSecond = float64(max(0, end.samples)) / end.wall.Seconds()
	}
	for _, h := range end.stepHashes {
		r.StepHashes[strconv.Itoa(h.Step)] = h.Hash.String()
	}
	r.Eval, r.Evals, r.EvalSeconds = end.final, stepEvals(end.evaluations), end.evaluating.Seconds()
	r.Views = s.history.copy().Views
	r.Tainted = slices.ContainsFunc(r.Views, func(v report.View) bool {
		return strings.HasSuffix(v.Reason, member.Tainted)
	})
	return r
}
