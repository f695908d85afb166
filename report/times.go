package report

import (
	"math"
	"time"

	"shoal/fsdp"
)

// Times splits a peer's wall time by activity, in milliseconds.
type Times struct {
	Compute    float64 `json:"compute"`    // forward and backward passes
	Parameters float64 `json:"parameters"` // packing, waiting for and unpacking parameters
	Reduce     float64 `json:"reduce"`     // sending and summing gradients
	Commit     float64 `json:"commit"`     // waiting for the step to commit
	Update     float64 `json:"update"`     // updating the parameters
	Idle       float64 `json:"idle"`       // everything else
}

// A TimePart is one field of [Times] with its name.
type TimePart struct {
	Name string
	MS   float64
}

// Span is one activity in a peer's timeline.
type Span struct {
	Kind    string  `json:"kind"`
	Unit    int     `json:"unit"`
	StartMS float64 `json:"start_ms"` // since the previous step's commit
	EndMS   float64 `json:"end_ms"`

	Microbatch int `json:"microbatch,omitempty"` // from 1, for a pass in a pipeline
}

// NewTimes converts the engine's times to milliseconds.
func NewTimes(t fsdp.Times) Times {
	return Times{Compute: InMillis(t.Compute), Parameters: InMillis(t.Parameters), Reduce: InMillis(t.Reduce),
		Commit: InMillis(t.Commit), Update: InMillis(t.Update), Idle: InMillis(t.Idle)}
}

// NewTimeline converts the engine's events of one step to spans.
func NewTimeline(events []fsdp.Event) []Span {
	spans := make([]Span, len(events))
	for i, e := range events {
		spans[i] = Span{string(e.Kind), e.Unit, InMillis(e.Start), InMillis(e.End), e.Microbatch}
	}
	return spans
}

// InMillis returns d in milliseconds, rounded to the microsecond.
func InMillis(d time.Duration) float64 { return math.Round(d.Seconds()*1e6) / 1e3 }

// Parts returns the times in display order.
func (t Times) Parts() []TimePart {
	return []TimePart{{"compute", t.Compute}, {"parameters", t.Parameters}, {"reduce", t.Reduce}, {"commit", t.Commit},
		{"update", t.Update}, {"idle", t.Idle}}
}

// Sum returns the total time.
func (t Times) Sum() float64 {
	return t.Compute + t.Parameters + t.Reduce + t.Commit + t.Update + t.Idle
}

// StepMS returns the peer's mean times per step, or zero if p.Steps is 0.
func (p *Peer) StepMS() Times {
	if p.Steps < 1 {
		return Times{}
	}
	n, t := float64(p.Steps), p.TimeMS
	return Times{t.Compute / n, t.Parameters / n, t.Reduce / n, t.Commit / n, t.Update / n, t.Idle / n}
}

// StepSeconds returns the mean duration of a step over all peers. It leaves out the first step, which includes waiting
// for peers to start and an extra attempt to learn the gradients' exponents. If any peer took part in only one step,
// StepSeconds returns the wall time divided by the number of steps.
func (r *Report) StepSeconds() float64 {
	ms := 0.0
	for i := range r.Peers {
		p := &r.Peers[i]
		if p.Steps == 0 {
			return r.WallSeconds / float64(r.committed())
		}
		ms += p.StepMS().Sum() / float64(len(r.Peers))
	}
	return ms / 1e3
}
