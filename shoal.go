// Package shoal trains one neural network on several peers with fully sharded data parallelism (FSDP). The result is
// the same, bit for bit, however many peers take part.
//
// Each peer calls [Run] once. The first sets [Config.RunFile] and receives a link, and the others pass that link in
// [Config.Link]. Run returns a [Report] when training is done. Meanwhile, [Live] observes and controls the run.
//
// [MakePlan] predicts what a run will need. [OpenTrained] and [Checkpoints] read the files that a run has written. To
// train your own model, see package [shoal/model] and examples/ownmodel.
//
// This package is only the API. The implementation starts in internal/session; see docs/internals/architecture.md for
// an overview.
package shoal

import (
	"context"
	"time"

	"shoal/fsdp"
	"shoal/internal/session"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/report"
	"shoal/runfile"
)

// Run starts or joins a run, trains until it is done, and returns the report. The report is the same on every peer,
// except for wall times. If ctx is cancelled, the peer hands its shards over to the others and leaves.
//
// Run returns both a report and an error if the run was paused (see [PausedError]), or if training succeeded but the
// model could not be written to Config.Out.
//
// If the peer computes on all cores, Run raises GOMAXPROCS by one until it returns, to keep the network responsive.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	return session.Run(ctx, *cfg.session())
}

// Dataset is a list of samples (see fsdp.Dataset).
type Dataset = fsdp.Dataset

// RunFile is a parsed run file. See package [runfile] for its fields and docs/reference/run-file.md for its keys.
type RunFile = runfile.Run

// ParseRunFile parses a run file (YAML). Missing keys get their defaults. An unknown key or an invalid value is an
// error that names the key. If the file has model.from, the missing keys come from [FineTune].
func ParseRunFile(text []byte) (RunFile, error) {
	d := runfile.Read(text)
	if err := FineTune(context.Background(), d); err != nil {
		return RunFile{}, err
	}
	return d.Run()
}

// FineTune prepares a draft whose model.from is set, and leaves any other alone. It takes the architecture from that
// model, and replaces the defaults with those for a short fine-tuning run (see docs/reference/run-file.md). It may read
// the data. It replaces a name or an adapter in model.from by folders, as [FindModel] does.
// Call it after setting all keys; the draft's Run method then reports any that contradict the model.
func FineTune(ctx context.Context, d *runfile.Draft) error {
	err := findIn(ctx, d)
	if err == nil {
		err = task.FineTune(ctx, d, nil)
	}
	if err != nil {
		return setting.Wrap(ctx, err)
	}
	return nil
}

// Report is the result of a run. See package [report] and docs/reference/report.md for its fields.
type Report = report.Report

// Phase is a string that says what a run is currently doing.
type Phase = session.Phase

const (
	Training   Phase = session.Training
	Evaluating Phase = session.Evaluating // on held-out samples: after the last step, and as train.eval_every says
	Evaluated  Phase = session.Evaluated  // an evaluation of train.eval_every is done; see Progress.Eval
	Saving     Phase = session.Saving     // writing the model to Config.Out, after the evaluation
	Pausing    Phase = session.Pausing    // writing the checkpoint of a pause; reported repeatedly
)

// Progress says how far a run has got.
type Progress struct {
	Phase       Phase
	Step, Steps int
	Loss        float64 // mean over the step's labels; NaN if it was not finite
	Samples     int64   // committed since the start
	Elapsed     time.Duration
	Peers       int
	LR          float64          // the step's learning rate
	Eval        *report.StepEval // nil unless Phase is Evaluated
}

// ErrEnded is wrapped in Run's error if this peer tried to join or rejoin a run that had already ended.
var ErrEnded = session.ErrEnded

// PausedError is returned by Run if the run was paused (see [Live.Pause]), or if this peer has saved its state on the
// way out (see [Config.SpareCheckpoint]). A pause that all members took part in also has a partial report. Its fields:
//
//	Step, Steps int    // steps completed and steps planned
//	Dir         string // folder with the checkpoint of Step, for Config.Resume; empty if this peer has none
//	Err         error  // why saving failed; nil if no step was completed or other peers saved it
//	Part        bool   // Dir has only a part of the model, and other peers have the rest
//	Left        bool   // the run was not paused, so the others may be training on
type PausedError = session.PausedError
