package shoal

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/place"
	"shoal/kernel"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/vit"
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

// description is what a joining peer fetches before it is admitted. Its JSON fields are part of the protocol.
type description struct {
	RunFile string         `json:"run_file"`       // without data.path
	Model   string         `json:"model"`          // fingerprint of the task
	Data    *data.Identity `json:"data,omitempty"` // the files that the run trains on
	Resume  *resumePoint   `json:"resume,omitempty"`
	Kept    bool           `json:"kept,omitempty"` // see Task.Kept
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

// prepareModel applies mesh.wrap and train.frozen to a model.
func prepareModel(m model.Model, run RunFile) (wrapped model.Model, frozen func(name string) bool, err error) {
	if err := model.Validate(m); err != nil {
		return nil, nil, err
	}
	if err := fsdp.CheckFrozen(m, run.Train.Frozen); err != nil {
		return nil, nil, fmt.Errorf("train.%w", err) // err starts with "frozen: "
	}
	if frozen, err = fsdp.FrozenBy(run.Train.Frozen); err != nil {
		return nil, nil, err
	}
	wrapped, err = fsdp.Wrap(run.Mesh.Wrap).Apply(m)
	return wrapped, frozen, err
}

// CheckModel validates a run file's model without reading any data. It returns a *ConfigError or nil.
func CheckModel(run RunFile) error {
	if run.Model.Type == runfile.Custom {
		return nil
	}
	m, err := buildModel(run.Model)
	if err == nil {
		_, _, err = prepareModel(m, run)
	}
	if err != nil {
		return &ConfigError{Err: err}
	}
	return nil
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

// buildModel builds the network that a run file describes.
func buildModel(m runfile.Model) (model.Model, error) {
	if m.Type == "gpt" {
		return gpt.New(gpt.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads})
	}
	return vit.New(vit.Config{Image: m.Image, Patch: m.Patch, Channels: m.Channels, Dim: m.Dim, Depth: m.Depth,
		Heads: m.Heads, Classes: m.Classes})
}

// describe encodes what other peers need to build the same task. from is the checkpoint that the run resumes from, or
// nil.
func (t *task) describe(from *resumePoint) ([]byte, error) {
	run := t.run
	run.Data.Path = ""
	return json.Marshal(description{RunFile: string(runfile.Marshal(run)), Model: t.fingerprint, Data: t.identity(),
		Resume: from, Kept: t.kept})
}

// parseDescription builds the task that Describe encoded. A program with its own model must arrive at the same
// fingerprint. fetch, if it isn't nil, gets the files that aren't on this machine.
func parseDescription(ctx context.Context, b []byte, cfg Config, fetch fetchData) (*task, error) {
	var d description
	if err := json.Unmarshal(b, &d); err != nil {
		return nil, fmt.Errorf("the run's description is not readable (another version of shoal?): %w", err)
	}
	run, err := runfile.Parse([]byte(d.RunFile))
	if err != nil {
		return nil, fmt.Errorf("the run's description is not readable (another version of shoal?): %w", err)
	}
	run.Data.Path = "" // another peer must not choose which local files are opened
	var others openFetcher
	if fetch != nil && d.Data != nil && d.Data.Kind == run.Data.Source {
		others = func(ctx context.Context) (*dataserve.Fetcher, error) { return fetch(ctx, *d.Data) }
	}
	cfg.began = d.Data
	t, err := newTaskFrom(ctx, run, cfg, others)
	if err != nil {
		return nil, err
	}
	if id := t.identity(); id != nil && d.Data != nil {
		if differs := d.Data.Compare(*id); differs != "" {
			where := t.files
			t.close()
			return nil, fmt.Errorf("the data here are not those of the run: %s (%s): leave --data out and they are fetched", differs, where)
		}
	}
	if t.fingerprint != d.Model {
		t.close()
		return nil, errors.New("this program builds another model or data set than the peer that started the run: " +
			"use the same program and version")
	}
	t.resume, t.kept = d.Resume, d.Kept
	return t, nil
}

// newRunID returns a random id, so that two runs of the same run file never mix.
func (t *task) newRunID() string {
	nonce := make([]byte, 16)
	rand.Read(nonce) // never fails
	h := sha256.Sum256(append([]byte(t.fingerprint), nonce...))
	return hex.EncodeToString(h[:16])
}

// hyper returns the run file's hyperparameters.
func (t *task) hyper() fsdp.Hyper {
	r := t.run.Train
	return fsdp.Hyper{
		Steps: r.Steps, Microbatch: r.Microbatch, Batch: r.Batch, Seed: r.Seed,
		LR: r.LR, MinLR: r.MinLR, Schedule: r.Schedule, Warmup: r.Warmup,
		WeightDecay: r.WeightDecay, Clip: r.Clip, Beta1: r.Beta1, Beta2: r.Beta2, Eps: r.Eps,
		HashEvery: hashEvery, Reduce: fsdp.Format(t.run.Precision.Reduce),
	}
}

// training returns the engine settings that all members share.
func (t *task) training() fsdp.Config {
	mesh := t.run.Mesh
	return fsdp.Config{
		Model: t.model, Hyper: t.hyper(), Frozen: t.frozen, AuditEvery: mesh.AuditEvery,
		Strategy: fsdp.Strategy(mesh.Strategy), KeepGathered: t.keepsGathered(), Recompute: fsdp.Recompute(mesh.Recompute),
		ParamType: t.paramType(), Train: t.data, Eval: t.eval, Order: t.order,
	}
}

// mostKept is the largest model, in bytes, that mesh.reshard: auto keeps gathered. Every device can spare this much,
// and it saves one gather per unit.
const mostKept = 64 << 20

// keepsGathered applies mesh.reshard. It reports whether a gathered unit stays in memory from the forward pass to the
// backward pass, which is the opposite of resharding it. fsdp/schedule.go acts on the result.
func (t *task) keepsGathered() bool {
	mesh := t.run.Mesh
	if mesh.Strategy != string(fsdp.FSDP) || mesh.Reshard != "auto" {
		return mesh.Reshard == "false"
	}
	return 4*fsdp.NewLayout(t.model, t.frozen).Parameters() <= mostKept
}

// backups returns how many members should hold each range besides its owner.
func (t *task) backups() int {
	if t.run.Mesh.Strategy == string(fsdp.DDP) {
		return place.All
	}
	return t.run.Mesh.Backups
}

// copies returns how many backups each range actually gets, given the number of members.
func (t *task) copies(members int) int {
	if b := t.backups(); b >= 0 {
		return min(b, members-1)
	}
	return members - 1
}

// ranges returns the pieces of the model that the log assigns to members.
func (t *task) ranges() []place.Range {
	var list []place.Range
	for _, r := range fsdp.NewLayout(t.model, t.frozen).Ranges {
		list = append(list, place.Range{Group: r.Unit, Size: int64(r.N)})
	}
	return list
}

// paramType returns the type in which parameters are sent and used (precision.params).
func (t *task) paramType() kernel.DType {
	if t.run.Precision.Params == "fp32" {
		return kernel.F32
	}
	return kernel.BF16
}

// hashEvery is the number of steps between two state hashes in the report.
const hashEvery = 10

// order returns the global batch of a step, as indices into the data set.
func (t *task) order(step int) []int {
	_, indices := data.Batch(t.run.Train.Seed, t.data.Len(), t.run.Train.Batch, step)
	return indices
}
