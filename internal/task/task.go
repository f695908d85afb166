package task

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"shoal/fsdp"
	"shoal/internal/base"
	"shoal/internal/cache"
	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/work"
	"shoal/model"
	"shoal/runfile"
)

// Task is what a run trains: a run file with its model built and its data opened.
type Task struct {
	Run         runfile.Run
	Model       model.Model
	Data, Eval  fsdp.Dataset
	Chunks      data.ChunkSource       // the files' contents: a *data.Local or *dataserve.Fetcher; nil without files
	Fetched     *attemptChunks         // wraps Chunks during training; nil if the files are local
	Manifest    *data.Manifest         // describes Chunks
	files       string                 // names the local files in messages
	contents    string                 // what they hold, if they are chats
	notes       []string               // remarks about the files for the user
	otherData   bool                   // a model is evaluated on files that it wasn't trained on
	Classes     []string               // class names by label; only for folders of images
	Frozen      func(name string) bool // nil if no parameter is frozen
	Fingerprint string                 // hash of run file, model and data
	resultHash  string                 // the same without settings that don't affect the result
	Resume      *ResumePoint           // nil if the run starts from scratch
	RunID       string                 // names this start in reports; the same for all starts of a cluster's job
	Start       string                 // tells this start from any other
	FirstID     string                 // if the run was started before: its id at the first start
	Kept        bool                   // the peer that started the run wants the model to be kept
	SaveEvery   time.Duration          // the time between checkpoints that it wants; 0 for none by the clock
	Gathering   bool                   // Resume will be chosen when all peers are there

	// The model that the run starts from. All are zero without one, except as set by Inputs.Parent.
	Origin        *data.Parent // identifies it
	Parent        fs.FS        // its files, each an io.ReaderAt
	ParentChunks  ParentChunks // their contents
	exported      string       // the temporary folder that they are in, if it is a checkpoint
	newClassifier bool         // its classes are not the data's
	network       model.Model  // its architecture: Model without adapters

	cache    *cache.Cache                         // Inputs.Cache
	progress func(what string, done, total int64) // Inputs.Progress; never nil

	Base       *base.Store    // the parent's weights in a LoRA run, and otherwise nil; empty until LoadBase
	localBase  *data.Local    // its files, if this peer has only those, and fetches the rest of the parent
	sharedBase *data.Identity // its image, if the other members offer that
	fetch      Fetch          // gets it from them
	baseChunks *attemptChunks // where Base reads it, if it is fetched
}

// Inputs is what a peer supplies besides the run file. The first six fields are those of shoal.Config.
type Inputs struct {
	Model       model.Model
	Data, Eval  fsdp.Dataset
	Files, From string
	OnNotice    func(text string)

	// Adapter is shoal.Config.Adapter.
	Adapter string
	// Find may be nil if From and Adapter are folders.
	Find Find

	// Cache keeps what is derived from the files. If it is nil, the context's is used, if there is one.
	Cache *cache.Cache
	// Progress is shoal.Config.OnWork. If it is nil, the context's listener is used; see package work.
	Progress func(what string, done, total int64)

	// Original identifies the data that the run started with or the model was trained on. It is nil if unknown.
	Original *data.Identity
	// EvalOnly is set when a trained model is evaluated. Data other than Original is then used in full.
	EvalOnly bool
	// Parent is the folder of the model that is evaluated. It becomes Task.Parent, for its tokenizer.
	Parent fs.FS
	// Resume is the folder of checkpoints that the run resumes from, if it does.
	Resume string
	// DataOnly is set to look at the samples without training. The parent's weights are then not read, and may be
	// missing. Data, if set, takes the place of the run's.
	DataOnly bool
	// Export is modeldir.Export, which this package can't import. It is needed to start from a checkpoint.
	Export func(ctx context.Context, e checkpoint.Entry, out string, notice func(string)) error
	// Fetch, which may be nil, gets the files of a joined or resumed run if nobody says where they are.
	Fetch Fetch

	joined *description // the run that this peer joins; nil if it starts one
}

// Find turns the names of a model and its adapter into folders. A name gets the revision that began has, unless that is
// nil.
type Find func(ctx context.Context, model, adapter string, began *data.Parent) (base, adapterDir string, err error)

// New builds the model and opens the data of a run. The data can be read until ctx ends.
func New(ctx context.Context, run runfile.Run, in Inputs) (_ *Task, err error) {
	if in.joined == nil && in.From != "" {
		var began *data.Parent
		if in.Resume != "" {
			began = checkpoint.OwnerOf(in.Resume).Parent
		}
		if err := in.find(ctx, began); err != nil {
			return nil, err
		}
		run.Model.From, run.LoRA.From = in.From, cmp.Or(in.Adapter, run.LoRA.From)
	}
	if err := run.Validate(); err != nil {
		return nil, err
	}
	ctx = work.With(ctx, in.Progress)
	in.Progress, in.Cache = work.Of(ctx), cmp.Or(in.Cache, cache.Of(ctx))
	t := &Task{Run: run, Model: in.Model, Data: in.Data, Eval: in.Eval, cache: in.Cache, progress: in.Progress}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	if in.Model == nil {
		if err := t.build(ctx, in); err != nil {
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
	t.Run.Train.CountSteps(t.Data.Len())
	own := t.Model
	t.Model, t.Frozen, err = PrepareModel(t.Model, run)
	if err != nil {
		return nil, err
	}
	t.Fingerprint = t.hash(string(t.Run.Canonical()), t.Model)
	t.resultHash = t.hash(strings.Join(t.Run.Result(), "\n"), own)
	return t, nil
}

func (in *Inputs) find(ctx context.Context, began *data.Parent) (err error) {
	if in.Find != nil {
		in.From, in.Adapter, err = in.Find(ctx, in.From, in.Adapter, began)
	}
	return err
}

// hash returns a fingerprint of a run file's text, a model, and the task's data and parent.
func (t *Task) hash(run string, m model.Model) string {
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
	if t.Origin != nil {
		fmt.Fprintf(h, ", from %s", t.Origin.Hash())
	}
	return hex.EncodeToString(h.Sum(nil))
}

// build makes the model and the data that the run file names.
func (t *Task) build(ctx context.Context, in Inputs) (err error) {
	m := t.Run.Model
	if m.Type == runfile.Custom {
		return fmt.Errorf("this run trains a Go program's own model (model.type: %s): join it with that program",
			runfile.Custom)
	}
	if t.network, err = BuildModel(m); err != nil {
		return err
	}
	if t.Model, err = Adapt(t.network, t.Run); err != nil {
		return err
	}
	if _, _, err := PrepareModel(t.Model, t.Run); err != nil && !in.DataOnly { // before gigabytes are hashed
		return err
	}
	if t.Run.LoRA.On() {
		t.Base, t.fetch = base.New(t.Model, base.Form(t.Run.LoRA.Base)), in.Fetch
		if d := in.joined; d != nil && d.Base != nil && t.Base.Accepts(*d.Base) {
			t.sharedBase = d.Base
		}
	}
	if err := t.openParent(ctx, &in); err != nil || in.DataOnly && in.Data != nil {
		return err
	}
	if err := t.openData(ctx, in); err != nil {
		return err
	}
	if err := t.normalizePixels(); err != nil || in.DataOnly {
		return err
	}
	return t.checkWeights()
}

// NewRunID returns a random id, so that two runs of the same run file never mix.
func (t *Task) NewRunID() string {
	nonce := make([]byte, 16)
	rand.Read(nonce) // never fails
	h := sha256.Sum256(append([]byte(t.Fingerprint), nonce...))
	return hex.EncodeToString(h[:16])
}

// Order returns the global batch of a step, as indices into the data set.
func (t *Task) Order(step int) []int {
	_, indices := data.Batch(t.Run.Train.Seed, t.Data.Len(), t.Run.Train.Batch, step)
	return indices
}

// Microbatches returns the number of microbatches in a step. The last step of an epoch may have fewer.
func (t *Task) Microbatches() int {
	size := t.Run.Train.Microbatch
	return (len(t.Order(0)) + size - 1) / size
}

// Close closes the data and the parent. No samples may be read afterwards. t may be nil.
func (t *Task) Close() {
	if t == nil {
		return
	}
	for _, chunks := range []data.ChunkSource{t.Chunks, t.ParentChunks} {
		switch c := chunks.(type) {
		case *data.Local:
			c.Close()
		case *dataserve.Fetcher:
			c.Close()
		}
	}
	if f := t.BaseFetcher(); f != nil {
		f.Close()
	}
	if t.Base.Close(); t.localBase != nil {
		t.localBase.Close()
	}
	if t.exported != "" {
		os.RemoveAll(t.exported)
	}
}

// NewDecider returns the Decider that judges the attempts at this task's steps.
func (t *Task) NewDecider() *fsdp.Decider {
	return &fsdp.Decider{Layout: t.Layout(), Hyper: t.hyper(), Sizes: t.Sizes(),
		Strategy:  fsdp.Strategy(t.Run.Mesh.Strategy),
		BatchSize: func(step int) int { return len(t.Order(step)) }}
}
