package track

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal"
	"shoal/internal/setting"
	"shoal/report"
	"shoal/runfile"
)

// Config says where to log.
type Config struct {
	TensorBoard string       // a folder, or empty
	MLflow      string       // the URL of a tracking server, or empty
	Joins       bool         // this peer joins the run instead of starting it
	Notice      func(string) // receives messages for the user, from any goroutine
}

// The names of the series.
const (
	trainLoss    = "train/loss"
	learningRate = "train/lr"
	speed        = "train/samples_per_second"
	evalLoss     = "eval/loss"
	evalAccuracy = "eval/accuracy"
)

// point is one value of a series.
type point struct {
	series string
	step   int
	value  float64
	at     time.Time
}

// run describes the run that is logged.
type run struct {
	key            string // hexadecimal; the same after a resume
	id, name, file string
	params         map[string]string // run-file keys that define the result
	settings       map[string]string // the other keys, which a resume may change
}

// Result says how a run ended.
type Result struct {
	Report  *report.Report // nil unless the run has finished
	Model   string         // the folder of the trained model, or empty
	Stopped bool           // the run didn't finish because the user stopped it
}

// facts returns what is logged about a finished run besides its series.
func (r *Result) facts() map[string]string {
	if r.Report == nil {
		return nil
	}
	facts := map[string]string{"state_hash": r.Report.StateHash}
	if k := r.Report.Kept; k != nil {
		facts["kept_step"], facts["kept_state_hash"] = strconv.Itoa(k.Step), k.StateHash
	}
	if r.Model != "" {
		facts["model"] = r.Model
	}
	return facts
}

// Tracker logs one run. Its methods must not be called concurrently.
type Tracker struct {
	cfg     Config
	feeds   []*feed
	started bool
	before  shoal.Progress // the last step or evaluation
}

// Open checks that the trackers can be used. Nothing is logged before History is called.
func Open(ctx context.Context, cfg Config) (*Tracker, error) {
	t := &Tracker{cfg: cfg}
	if cfg.MLflow != "" {
		m, err := newMLflow(ctx, cfg.MLflow, cfg.Notice)
		if err != nil {
			return nil, setting.Invalid("mlflow", err)
		}
		f := newFeed("MLflow", m, cfg.Notice)
		f.keep, t.feeds = true, append(t.feeds, f)
	}
	if cfg.TensorBoard != "" {
		b, err := newTensorBoard(cfg.TensorBoard)
		if err != nil {
			return nil, setting.Invalid("tensorboard", err)
		}
		t.feeds = append(t.feeds, newFeed("TensorBoard", b, cfg.Notice))
	}
	return t, nil
}

// History logs the steps so far. Use it as shoal.Config.OnHistory.
func (t *Tracker) History(h report.History) {
	for i := range min(len(h.Loss), len(h.LR)) {
		t.add(trainLoss, i+1, h.Loss[i])
		t.add(learningRate, i+1, h.LR[i])
	}
	for _, v := range h.Evals {
		t.addEval(v)
	}
	t.before = shoal.Progress{Samples: h.Samples}
	if t.started {
		return
	}
	r, err := t.describe(h)
	if err != nil {
		t.cfg.Notice(fmt.Sprintf("this run can't be logged: %v", err))
		t.feeds = nil
	}
	t.started = true
	for _, f := range t.feeds {
		go f.serve(r)
	}
}

func (t *Tracker) describe(h report.History) (*run, error) {
	file, err := runfile.Parse([]byte(h.RunFile))
	if err != nil {
		return nil, err
	}
	writer := h.FirstRunID
	if t.cfg.Joins { // if it shared a log with the peer that started the run, each step would be there twice
		host, _ := os.Hostname()
		writer += " joined from " + host
	}
	key := sha256.Sum256([]byte(writer))
	r := &run{key: hex.EncodeToString(key[:8]), id: h.RunID, name: file.Name, file: h.RunFile,
		params: map[string]string{}, settings: map[string]string{}}
	result := file.Result()
	for line := range strings.SplitSeq(string(file.Canonical()), "\n") {
		if key, value, ok := strings.Cut(line, "="); slices.Contains(result, line) {
			r.params[key] = value
		} else if ok {
			r.settings[key] = value
		}
	}
	return r, nil
}

// Progress logs a step or an evaluation. Use it as shoal.Config.Progress.
func (t *Tracker) Progress(p shoal.Progress) {
	switch p.Phase {
	case shoal.Evaluated:
		t.addEval(*p.Eval)
	case shoal.Training:
		t.add(trainLoss, p.Step, p.Loss)
		t.add(learningRate, p.Step, p.LR)
		if samples, took := p.Samples-t.before.Samples, p.Elapsed-t.before.Elapsed; samples > 0 && took > 0 {
			t.add(speed, p.Step, float64(samples)/took.Seconds())
		}
	}
	t.before = p
}

func (t *Tracker) addEval(v report.StepEval) {
	t.add(evalLoss, v.Step, float64(v.Loss))
	t.add(evalAccuracy, v.Step, v.Accuracy)
}

func (t *Tracker) add(series string, step int, value float64) {
	for _, f := range t.feeds {
		f.add(point{series, step, value, time.Now()})
	}
}

// Close logs the result. It waits until each tracker has received all the data or has failed one last attempt.
func (t *Tracker) Close(result Result) {
	if !t.started {
		return
	}
	if r := result.Report; r != nil && r.Eval != nil {
		t.addEval(report.StepEval{Step: r.Steps, Loss: r.Eval.Loss, Accuracy: r.Eval.Accuracy})
	}
	for _, f := range t.feeds {
		f.result <- result
	}
	for _, f := range t.feeds {
		f.wait()
	}
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
