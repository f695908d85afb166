package shoal

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/model"
	"shoal/runfile"
)

// task is what a run trains: a run file with its model built and its data opened.
type task struct {
	Run         RunFile
	Model       model.Model
	Data, Eval  Dataset
	Chunks      data.ChunkSource       // the files' contents: a *data.Local or *dataserve.Fetcher; nil without files
	Fetched     *attemptChunks         // wraps Chunks during training; nil if the files are local
	Manifest    *data.Manifest         // describes Chunks
	files       string                 // names the local files in messages
	notes       []string               // remarks about the files for the user
	Classes     []string               // class names by label; only for folders of images
	Frozen      func(name string) bool // nil if no parameter is frozen
	Fingerprint string                 // hash of run file, model and data
	resultHash  string                 // the same without settings that don't affect the result
	Resume      *resumePoint           // nil if the run starts from scratch
	Kept        bool                   // the peer that started the run wants the model to be kept
}

// newTask builds the model and opens the data of a run. The data can be read until ctx ends.
func newTask(ctx context.Context, run RunFile, cfg Config) (*task, error) {
	return newTaskFrom(ctx, run, cfg, nil)
}

// newTaskFrom is like New, but uses fetch, if it isn't nil, for files that aren't on this machine.
func newTaskFrom(ctx context.Context, run RunFile, cfg Config, fetch openFetcher) (_ *task, err error) {
	if err := run.Validate(); err != nil {
		return nil, err
	}
	t := &task{Run: run, Model: cfg.Model, Data: cfg.Data, Eval: cfg.Eval}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	if cfg.Model == nil {
		if err := t.build(ctx, cfg, fetch); err != nil {
			return nil, err
		}
	} else if run.Model.Type != runfile.Custom || run.Data.Source != runfile.Custom {
		return nil, fmt.Errorf(
			"the run file says model.type: %s, data.source: %s, but the program brings its own: set both to %q",
			run.Model.Type, run.Data.Source, runfile.Custom)
	}
	if t.Data == nil {
		return nil, fmt.Errorf("Config.Model is set but Config.Data is nil")
	}
	own := t.Model
	if t.Model, t.Frozen, err = prepareModel(t.Model, run); err != nil {
		return nil, err
	}
	t.Fingerprint = t.hash(string(run.Canonical()), t.Model)
	t.resultHash = t.hash(strings.Join(run.Result(), "\n"), own)
	return t, nil
}

// hash returns a fingerprint of a run file's text, a model and the task's data.
func (t *task) hash(run string, m model.Model) string {
	h := sha256.New()
	h.Write([]byte(run))
	h.Write([]byte(model.Describe(m)))
	fmt.Fprintf(h, "%d samples", t.Data.Len())
	if t.Eval != nil {
		fmt.Fprintf(h, ", %d held out", t.Eval.Len())
	}
	if id := t.Identity(); id != nil {
		fmt.Fprintf(h, ", %v", id)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// build makes the model and the data that the run file names.
func (t *task) build(ctx context.Context, cfg Config, fetch openFetcher) (err error) {
	m := t.Run.Model
	if m.Type == runfile.Custom {
		return fmt.Errorf("this run trains a Go program's own model (model.type: %s): join it with that program",
			runfile.Custom)
	}
	if t.Model, err = buildModel(m); err != nil {
		return err
	}
	return t.openData(ctx, cfg, fetch)
}

// NewRunID returns a random id, so that two runs of the same run file never mix.
func (t *task) NewRunID() string {
	nonce := make([]byte, 16)
	rand.Read(nonce) // never fails
	h := sha256.Sum256(append([]byte(t.Fingerprint), nonce...))
	return hex.EncodeToString(h[:16])
}

// Order returns the global batch of a step, as indices into the data set.
func (t *task) Order(step int) []int {
	_, indices := data.Batch(t.Run.Train.Seed, t.Data.Len(), t.Run.Train.Batch, step)
	return indices
}

// Microbatches returns the number of microbatches in a step. The last step of an epoch may have fewer.
func (t *task) Microbatches() int {
	size := t.Run.Train.Microbatch
	return (len(t.Order(0)) + size - 1) / size
}

// Close closes the data. No samples may be read afterwards. t may be nil.
func (t *task) Close() {
	if t == nil {
		return
	}
	switch c := t.Chunks.(type) {
	case *data.Local:
		c.Close()
	case *dataserve.Fetcher:
		c.Close()
	}
}
