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
	run         RunFile
	model       model.Model
	data, eval  Dataset
	chunks      data.ChunkSource       // the files' contents: a *data.Local or *dataserve.Fetcher; nil without files
	fetched     *attemptChunks         // wraps Chunks during training; nil if the files are local
	manifest    *data.Manifest         // describes Chunks
	files       string                 // names the local files in messages
	notes       []string               // remarks about the files for the user
	classes     []string               // class names by label; only for folders of images
	frozen      func(name string) bool // nil if no parameter is frozen
	fingerprint string                 // hash of run file, model and data
	trained     string                 // the same without settings that don't affect the result
	resume      *resumePoint           // nil if the run starts from scratch
	kept        bool                   // the peer that started the run wants the model to be kept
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
	t := &task{run: run, model: cfg.Model, data: cfg.Data, eval: cfg.Eval}
	defer func() {
		if err != nil {
			t.close()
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
	if t.data == nil {
		return nil, fmt.Errorf("Config.Model is set but Config.Data is nil")
	}
	own := t.model
	if t.model, t.frozen, err = prepareModel(t.model, run); err != nil {
		return nil, err
	}
	t.fingerprint = t.hash(string(run.Canonical()), t.model)
	t.trained = t.hash(strings.Join(run.Result(), "\n"), own)
	return t, nil
}

// hash returns a fingerprint of a run file's text, a model and the task's data.
func (t *task) hash(run string, m model.Model) string {
	h := sha256.New()
	h.Write([]byte(run))
	h.Write([]byte(model.Describe(m)))
	fmt.Fprintf(h, "%d samples", t.data.Len())
	if t.eval != nil {
		fmt.Fprintf(h, ", %d held out", t.eval.Len())
	}
	if id := t.identity(); id != nil {
		fmt.Fprintf(h, ", %v", id)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// build makes the model and the data that the run file names.
func (t *task) build(ctx context.Context, cfg Config, fetch openFetcher) (err error) {
	m := t.run.Model
	if m.Type == runfile.Custom {
		return fmt.Errorf("this run trains a Go program's own model (model.type: %s): join it with that program",
			runfile.Custom)
	}
	if t.model, err = buildModel(m); err != nil {
		return err
	}
	return t.openData(ctx, cfg, fetch)
}

// newRunID returns a random id, so that two runs of the same run file never mix.
func (t *task) newRunID() string {
	nonce := make([]byte, 16)
	rand.Read(nonce) // never fails
	h := sha256.Sum256(append([]byte(t.fingerprint), nonce...))
	return hex.EncodeToString(h[:16])
}

// order returns the global batch of a step, as indices into the data set.
func (t *task) order(step int) []int {
	_, indices := data.Batch(t.run.Train.Seed, t.data.Len(), t.run.Train.Batch, step)
	return indices
}

// microbatches returns the number of microbatches in a step. The last step of an epoch may have fewer.
func (t *task) microbatches() int {
	size := t.run.Train.Microbatch
	return (len(t.order(0)) + size - 1) / size
}

// close closes the data. No samples may be read afterwards. t may be nil.
func (t *task) close() {
	if t == nil {
		return
	}
	switch c := t.chunks.(type) {
	case *data.Local:
		c.Close()
	case *dataserve.Fetcher:
		c.Close()
	}
}
