package growth

import (
	"context"
	"fmt"
	"io"
	"time"

	"shoal"
	"shoal/internal/sysinfo"
	"shoal/report"
	"shoal/runfile"
	"shoal/scripts/internal/page"
	"shoal/testnet"
)

// A setting is one run that is measured.
type setting struct {
	peers int
	run   *shoal.RunFile
}

// peerRuns returns runs of the default model with 1 to 16 peers. Even with 16 there are four microbatches per peer, so
// a slightly slower peer rarely gets none.
func peerRuns() (list []setting) {
	for _, n := range []int{1, 2, 4, 8, 16} {
		r := bare(50)
		r.Train.Microbatch = 1
		list = append(list, setting{n, r})
	}
	return list
}

// sizeRuns returns four-peer runs with about 1, 4 and 16 million parameters.
func sizeRuns() (list []setting) {
	for i, width := range []int{128, 256, 512} {
		r := bare([]int{60, 30, 10}[i])
		r.Model.Dim, r.Model.Depth = width, 5
		r.Train.Batch, r.Train.Microbatch = 32, 2
		list = append(list, setting{4, r})
	}
	return list
}

// bare returns a shorter default run. Packing and evaluation are off, so only training traffic counts.
func bare(steps int) *shoal.RunFile {
	r := runfile.Default()
	r.Train.Steps, r.Train.Warmup = steps, min(steps, r.Train.Warmup)
	r.Data.Eval = 0
	r.Wire.Packing = "off"
	return &r
}

// A point holds the measurements of one setting. Memory is in bytes per peer, traffic in bytes per peer and step.
type point struct {
	peers      int
	parameters float64
	rate       float64 // samples per second of all peers
	cpu        float64 // CPU seconds per sample, summed over all peers
	rest, most float64 // the largest peer's memory at rest and at its peak
	resident   float64 // peak resident size of a process
	received   float64 // mean over all peers
	computed   float64 // fraction of the steps in which a peer computed
	formula    float64 // received, by docs/reference/costs.md; an idle peer gathers nothing and sends no gradient
	control    float64 // the part of received that is log entries, views and heartbeats
	backend    string
}

// runner starts runs as processes of one program.
type runner struct {
	program string
	log     io.Writer
}

func (r *runner) all(ctx context.Context, settings []setting) (points []point, err error) {
	for _, s := range settings {
		p, err := r.measure(ctx, s)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(r.log,
			"%s, %.0f parameters: %.0f samples/s, %.2f ms CPU per sample, received per step %s, formula %s, control %s\n",
			peers(p.peers), p.parameters, p.rate, 1000*p.cpu,
			report.Bytes(int64(p.received)), report.Bytes(int64(p.formula)), report.Bytes(int64(p.control)))
		points = append(points, p)
	}
	return points, nil
}

// measure trains a setting twice. The first run has a single step, and its CPU time is subtracted as startup cost.
func (r *runner) measure(ctx context.Context, s setting) (point, error) {
	short := *s.run
	short.Train.Steps, short.Train.Warmup = 1, 1
	_, start, err := r.train(ctx, setting{s.peers, &short})
	if err != nil {
		return point{}, err
	}
	got, all, err := r.train(ctx, s)
	if err != nil {
		return point{}, err
	}
	p, err := newPoint(got)
	samples := s.run.Train.Batch * (s.run.Train.Steps - 1)
	p.cpu = (all - start).Seconds() / float64(samples)
	return p, err
}

// train runs a setting with one core per peer, and returns the report and the CPU time of all processes.
func (r *runner) train(ctx context.Context, s setting) (*shoal.Report, time.Duration, error) {
	before := sysinfo.ChildrenCPU()
	got, err := testnet.Run(ctx, testnet.Config{RunFile: s.run, Peers: s.peers, Cores: s.peers, Program: r.program})
	if err != nil {
		return nil, 0, fmt.Errorf("%s, width %d: %w", peers(s.peers), s.run.Model.Dim, err)
	}
	return got, sysinfo.ChildrenCPU() - before, nil
}

// sumBytes is the size of one summed gradient element sent to a backup. The runs use fixed32 and one backup.
const sumBytes = 4

// newPoint extracts a point from a report.
func newPoint(r *shoal.Report) (p point, err error) {
	if r.Plan == nil || len(r.Views) != 1 {
		return p, fmt.Errorf("a run of %s had %d views: this machine is too busy", peers(len(r.Peers)), len(r.Views))
	}
	p = point{peers: len(r.Peers), parameters: float64(r.ModelParameters), rate: r.SamplesPerSecond,
		received: r.Plan.Received.Measured, backend: r.Peers[0].Backend}
	for i := range r.Peers {
		q := &r.Peers[i]
		rest := float64(q.ParameterBytes + q.GradientBytes + q.OptimizerBytes + q.BackupBytes)
		p.rest = max(p.rest, rest)
		p.most = max(p.most, rest+float64(q.GatheredPeakBytes+q.GradientPeakBytes-q.GradientBytes+q.ActivationPeakBytes))
		p.resident = max(p.resident, float64(q.RSSPeakBytes))
		p.control += float64(q.ControlReceived) / float64(len(r.Peers)*r.Steps)
		p.computed += float64(q.StepsComputed) / float64(len(r.Peers)*r.Steps)
	}
	backups := 0.0 // backup traffic, which does not depend on which peers compute
	if p.peers > 1 {
		backups = sumBytes * p.parameters / float64(p.peers)
	}
	p.formula = backups + p.computed*(r.Plan.Received.Planned-backups)
	return p, nil
}

func peers(n int) string { return page.Count(n, "peer") }
