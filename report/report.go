// Package report describes a finished training run.
//
// shoal.Run returns a [Report] with the losses, the state hash, and each peer's memory, traffic and time.
// [Report.Table] prints it for a terminal. [Report.Write] saves it as report.json, report.html and loss.svg. To read
// report.json back, unmarshal it into a Report. docs/reference/report.md explains every JSON field.
//
// [Report.HTML] and [Report.Write] are not available in WebAssembly builds.
package report

import (
	"encoding/json"
	"math"

	"shoal/fsdp"
)

// Version is the version of the JSON format. It increases when a field changes its meaning or is removed.
const Version = 1

// Report describes a finished run. Its JSON form is stable; see [Version].
type Report struct {
	Version           int               `json:"version"`
	Name              string            `json:"name"` // the name in the run file
	About             string            `json:"about,omitempty"`
	By                string            `json:"by,omitempty"`
	RunID             string            `json:"run_id"`
	Strategy          string            `json:"strategy"`
	Reduce            string            `json:"reduce"` // precision.reduce of the run file
	Exact             bool              `json:"exact"`  // precision.exact of the run file
	ModelParameters   int64             `json:"model_parameters"`
	Parent            *Parent           `json:"parent"`            // nil if the run started from scratch
	LoRA              *LoRA             `json:"lora"`              // nil if the run trained the model itself
	Islands           *Islands          `json:"islands,omitempty"` // nil unless the run trained on islands
	Steps             int               `json:"steps"`
	ResumedStep       int               `json:"resumed_step"` // step of the checkpoint resumed from; 0 for a new run
	Loss              Losses            `json:"loss"`         // mean loss of each step's global batch
	LossUnit          string            `json:"loss_unit"`    // PerToken or PerLabel
	Eval              *Eval             `json:"eval"`         // nil if nothing was held out
	Evals             []StepEval        `json:"evals"`        // the evaluations of train.eval_every
	Kept              *StepEval         `json:"kept"`         // with train.keep: best, the step whose model is kept
	EvalSeconds       float64           `json:"eval_seconds"` // time spent on Evals; not part of WallSeconds
	StateHash         string            `json:"state_hash"`   // hash of the final parameters, in hex
	Tainted           bool              `json:"tainted"`      // steps may have been computed with a broken peer's state
	StepHashes        map[string]string `json:"step_hashes"`  // state hashes by step number
	KernelFingerprint string            `json:"kernel_fingerprint"`
	// WallSeconds runs from the start of the reporting peer's first step to the end of the last step.
	WallSeconds      float64 `json:"wall_seconds"`
	SamplesPerSecond float64 `json:"samples_per_second"`
	TimelineStep     int     `json:"timeline_step"` // the step that the peers' timelines show, from 1
	Peers            []Peer  `json:"peers"`         // by rank
	Views            []View  `json:"views"`
	Plan             *Plan   `json:"plan"`   // nil if the view changed, since the formulas assume one view
	Faults           []Fault `json:"faults"` // faults injected by testnet, in order
	Soak             *Soak   `json:"soak"`   // nil unless the run was a soak test

	Previews     *Previews     `json:"previews,omitempty"`     // nil if the run made none
	Contributors []Contributor `json:"contributors,omitempty"` // everybody who took part, the largest share first
}

// Warning explains why the state hash may not be reproducible: a peer was broken, or the precision settings make the
// result depend on the peers. It returns "" if neither applies.
func (r *Report) Warning() string {
	if r.Tainted {
		return "This result may be wrong: an audit found a broken peer, and there was no checkpoint to go back to"
	}
	return Warning(r.Reduce, r.Exact)
}

// Warning returns [Report.Warning] for a run with these values of precision.reduce and precision.exact.
func Warning(reduce string, exact bool) string {
	if w := fsdp.Format(reduce).Warning(); w != "" || exact {
		return w
	}
	return "precision.exact false: the result depends on the peers; other peers give a different state hash"
}

// Values of Report.LossUnit.
const (
	PerToken = "nats per token" // for language models, which predict the next token
	PerLabel = "nats per label"
)

// Eval is the trained model's result on held-out samples.
type Eval struct {
	Accuracy float64 `json:"accuracy"` // 0 to 1
	Loss     Number  `json:"loss"`     // mean per label
}

// LoRA describes the adapters that a run trained, as in the run file. ModelParameters counts only their parameters.
type LoRA struct {
	Rank    int     `json:"rank"`
	Alpha   float64 `json:"alpha"`
	Targets string  `json:"targets"`
	Blocks  int     `json:"layers,omitempty"`
	Base    string  `json:"base"`
}

// Parent names the model that a run started from.
type Parent struct {
	Name string `json:"name"`
	Hash string `json:"hash"` // of its files, in hex
}

// Peer describes one member's part in the run.
type Peer struct {
	Rank       int    `json:"rank"`
	PeerID     string `json:"peer_id"`
	Name       string `json:"name,omitempty"`
	Kind       string `json:"kind"`
	Backend    string `json:"backend"`
	StandingBy bool   `json:"standing_by"` // it was too slow to hold a shard at the end

	Legs string `json:"legs,omitempty"` // in a pipeline: what it computed at the end, in words

	// Memory between steps, summed over live buffers.
	ParametersOwned int64 `json:"parameters_owned"`
	ParameterBytes  int64 `json:"parameter_bytes"`
	GradientBytes   int64 `json:"gradient_bytes"`
	OptimizerBytes  int64 `json:"optimizer_bytes"`
	BackupBytes     int64 `json:"backup_bytes"`
	BaseBytes       int64 `json:"base_bytes"` // with LoRA: as much of the base as it kept in memory

	// Peak memory. The peaks need not occur at the same time.
	GatheredPeakBytes   int64 `json:"gathered_peak_bytes"`
	GradientPeakBytes   int64 `json:"gradient_peak_bytes"`
	ActivationPeakBytes int64 `json:"activation_peak_bytes"`
	RSSPeakBytes        int64 `json:"rss_peak_bytes"` // the whole process, according to the operating system

	// Traffic over the whole run. Control bytes are the part used by the log and heartbeats.
	BytesSent        int64 `json:"bytes_sent"`
	BytesReceived    int64 `json:"bytes_received"`
	ControlSent      int64 `json:"control_bytes_sent"`
	ControlReceived  int64 `json:"control_bytes_received"`
	PayloadRawBytes  int64 `json:"payload_raw_bytes"`  // tensors sent, before packing
	PayloadWireBytes int64 `json:"payload_wire_bytes"` // tensors sent, after packing
	ParentBytes      int64 `json:"parent_bytes"`       // fetched of the parent; not part of BytesReceived
	CarriedBytes     int64 `json:"carried_bytes"`      // passed on for other peers; not part of the figures above
	CarriedPeers     int   `json:"carried_peers"`      // peers that it reached only through a third one at the end

	// Work and time.
	Samples       int64   `json:"samples"`
	StepsComputed int     `json:"steps_computed"` // committed steps in which it computed samples
	Retries       int     `json:"retries"`
	FirstMS       float64 `json:"first_ms"` // duration of its first committed step
	Steps         int     `json:"steps"`    // committed steps that it took part in after the first
	TimeMS        Times   `json:"time_ms"`  // totals over those steps
	Timeline      []Span  `json:"timeline"` // its activity in step Report.TimelineStep
}

// View is one member list of the run.
type View struct {
	Number  uint64   `json:"number"`
	Step    int      `json:"step"`    // the first step that ran in it
	Members []string `json:"members"` // peer ids by rank
	Reason  string   `json:"reason"`
}

// Number is a float64 that may be NaN or infinite. Such values are null in JSON, and null is read back as NaN.
type Number float64

// MarshalJSON implements [json.Marshaler].
func (n Number) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

// UnmarshalJSON implements [json.Unmarshaler].
func (n *Number) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		*n = Number(math.NaN())
		return nil
	}
	return json.Unmarshal(text, (*float64)(n))
}

// Losses holds one loss per step. A loss that is not finite is null in JSON.
type Losses []float64

// MarshalJSON implements [json.Marshaler].
func (l Losses) MarshalJSON() ([]byte, error) {
	numbers := make([]Number, len(l))
	for i, v := range l {
		numbers[i] = Number(v)
	}
	return json.Marshal(numbers)
}

// UnmarshalJSON implements [json.Unmarshaler].
func (l *Losses) UnmarshalJSON(text []byte) error {
	var numbers []Number
	if err := json.Unmarshal(text, &numbers); err != nil {
		return err
	}
	*l = make(Losses, len(numbers))
	for i, v := range numbers {
		(*l)[i] = float64(v)
	}
	return nil
}

// JSON returns the content of report.json. Empty lists are written as [], never as null.
func (r Report) JSON() ([]byte, error) {
	r.Version = Version
	if r.Loss == nil {
		r.Loss = Losses{}
	}
	if r.StepHashes == nil {
		r.StepHashes = map[string]string{}
	}
	r.Peers = append([]Peer{}, r.Peers...)
	for i := range r.Peers {
		r.Peers[i].Timeline = append([]Span{}, r.Peers[i].Timeline...)
	}
	r.Evals = append([]StepEval{}, r.Evals...)
	r.Views = append([]View{}, r.Views...)
	r.Faults = append([]Fault{}, r.Faults...)
	for i := range r.Views {
		r.Views[i].Members = append([]string{}, r.Views[i].Members...)
	}
	text, err := json.MarshalIndent(r, "", "  ")
	return append(text, '\n'), err
}

// samples returns the total number of samples that the peers computed.
func (r *Report) samples() int64 {
	var n int64
	for i := range r.Peers {
		n += r.Peers[i].Samples
	}
	return n
}

// lastLoss returns the last step's loss, or NaN if there were no steps.
func (r *Report) lastLoss() float64 {
	if len(r.Loss) == 0 {
		return math.NaN()
	}
	return r.Loss[len(r.Loss)-1]
}
