// Package shoal trains one neural network on several peers, fully sharded, with a result that does not depend on how
// many they are. Run is the whole library: one call starts a run or joins one, and returns its report.
//
// The order of a run, and where to read on: peer (host and link), swarm (the run's log and the collectives), fsdp (the
// training step), kernel (the devices), model (what is trained). cmd/shoal, testnet and programs of one's own are
// callers of Run.
package shoal

import (
	"context"
	"errors"
	"time"

	"shoal/fsdp"
	"shoal/report"
	"shoal/runfile"
	"shoal/status"
)

// Dataset is a list of samples (see fsdp.Dataset).
type Dataset = fsdp.Dataset

// RunFile is a parsed run file. See package [runfile] for its fields and docs/run-file.md for its keys.
type RunFile = runfile.Run

// ParseRunFile parses a run file (YAML). Missing keys get their defaults. An unknown key or an invalid value is an
// error that names the key.
func ParseRunFile(text []byte) (RunFile, error) { return runfile.Parse(text) }

// Report is the result of a run. See package [report] and docs/report.md for its fields.
type Report = report.Report

// Phase is what a run is currently doing.
type Phase string

const (
	Training   Phase = "training"
	Evaluating Phase = "evaluating" // on held-out samples, after the last step
	Saving     Phase = "saving"     // writing the model to Config.Out, after the evaluation
	Pausing    Phase = "pausing"    // writing the checkpoint of a pause; reported repeatedly
)

// Progress says how far a run has got.
type Progress struct {
	Phase       Phase
	Step, Steps int
	Loss        float64 // mean over the step's labels; NaN if it was not finite
	Samples     int64   // committed since the start
	Elapsed     time.Duration
	Peers       int
}

// ErrEnded is wrapped in Run's error if the run ended without this peer, because it joined or rejoined too late.
var ErrEnded = errors.New("the run has ended")

// Run starts or joins a run, trains until it is done, and returns the report. The report is the same on every peer,
// except for wall times. If ctx is cancelled, the peer hands its shards over to the others and leaves.
//
// Run returns both a report and an error if the run was paused (see [PausedError]), or if training succeeded but the
// model could not be written to Config.Out.
//
// If the peer computes on all cores, Run raises GOMAXPROCS by one until it returns, to keep the network responsive.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	return run(ctx, cfg)
}

// Status is a snapshot of a run as one peer sees it. See package [status] and docs/status.md for its fields.
type Status = status.Status
