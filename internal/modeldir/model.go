package modeldir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"shoal/fsdp"
	"shoal/internal/base"
	"shoal/internal/device"
	"shoal/internal/generate"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/model"
	"shoal/runfile"
)

// Model is an open model folder.
type Model struct {
	Config Config
	Host   Host // for Sample, Chat and Merge; set it before they are first called

	dir        string
	folder     fs.FS
	companions map[string][]byte
	run        runfile.Run // the run that trained the model, or else the result of defaultRun
	network    model.Model
	weights    *pretrained.Weights
	adapter    *adapter // nil without one

	codec    func() (*codec, error) // these two load on first use
	template func() (*template, error)

	mu        sync.Mutex // held while generating
	generator *generate.Generator
	device    *device.Device
	store     *base.Store
}

// Open opens the model in dir and checks that it has every tensor of the network that its config.json names.
func Open(dir string) (*Model, error) {
	folder, err := pretrained.Dir(dir)
	if err != nil {
		return nil, fmt.Errorf("no trained model: %w", err)
	}
	if pretrained.IsAdapter(folder) {
		return nil, fmt.Errorf("%s holds an adapter: %s", dir, setting.OpenAdapter)
	}
	m := &Model{dir: dir, folder: folder}
	m.codec, m.template = sync.OnceValues(m.loadCodec), sync.OnceValues(m.loadTemplate)
	if err = m.readRun(dir); err == nil {
		err = m.openWeights()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("no trained model in %s: %w", dir, err)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return m, nil
}

func (m *Model) readRun(dir string) error {
	architecture, err := pretrained.Architecture(m.folder)
	if err != nil {
		return err
	}
	if m.companions, err = pretrained.Companions(m.folder); err != nil {
		return err
	}
	if m.Config, err = wholeLayout.readConfig(dir); err != nil {
		return fmt.Errorf("%s: %w", pretrained.ConfigFile, err)
	}
	if !m.own() {
		m.run = defaultRun(architecture)
		return m.run.Validate()
	}
	m.run, err = runfile.Parse([]byte(m.Config.RunFile))
	m.run = m.run.WithoutPaths()
	return err
}

// defaultContext is the longest sample on which a model from elsewhere is evaluated.
const defaultContext = 1024

// defaultRun returns the settings for a model that Shoal didn't train.
func defaultRun(architecture runfile.Model) runfile.Run {
	run := runfile.Default()
	run.Model, run.Train.Microbatch, run.Precision.Params = architecture, 1, "fp32"
	run.SetSource("images")
	if architecture.Language() {
		run.Model.Context = min(architecture.Longest(), defaultContext)
		run.SetSource("tokens")
	}
	return run
}

func (m *Model) openWeights() (err error) {
	if m.network, err = task.BuildModel(m.run.Model); err != nil {
		return err
	}
	if m.weights, err = pretrained.Open(m.folder, m.network, pretrained.Options{}); err != nil {
		return err
	}
	if m.weights.NewClassifier {
		m.weights.Close()
		return fmt.Errorf("the weights have no classifier for %d classes: fine-tune the model first", m.run.Model.Classes)
	}
	return nil
}

// own reports whether Shoal wrote the folder.
func (m *Model) own() bool { return m.Config.RunFile != "" }

func (m *Model) hasTokenizer() bool { return m.companions[pretrained.TokenizerFile] != nil }

// byteTokens reports whether each byte is a token. Folders of release 1 don't say so.
func (m *Model) byteTokens() bool {
	return m.Config.ByteTokens || m.own() &&
		(m.run.Data.Bytes() && len(m.Config.Files) == 0 || m.run.Model.Vocab == 256 && !m.hasTokenizer())
}

// Close frees the model's memory and closes its files.
func (m *Model) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unload()
	if m.adapter != nil {
		m.adapter.Close()
	}
	return m.weights.Close()
}

// reader returns a function that reads parameters until ctx ends, with the adapter's update if there is one. It is for
// one goroutine.
func (m *Model) reader(ctx context.Context) func(name string, first int, dst []float32) error {
	if m.dir == "" {
		return func(string, int, []float32) error { return errOnlyConverted }
	}
	if m.adapter != nil {
		return m.adapter.merged(until(ctx, m.weights.Read))
	}
	return until(ctx, m.weights.Read)
}

func until(ctx context.Context, read base.Read) base.Read {
	return func(name string, first int, dst []float32) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return read(name, first, dst)
	}
}

// verify checks the parameters against the state hash in config.json, if Shoal wrote the folder.
func (m *Model) verify(ctx context.Context, h Host) error {
	switch {
	case m.adapter != nil && m.adapter.own:
		return m.verifyAdapter(ctx, h.Cache)
	case m.own():
		return m.checkHash(m.network, until(ctx, m.weights.Read))
	}
	return nil
}

// stateHash returns the state hash that the model's run would report for these parameters.
func (m *Model) stateHash(trained model.Model, read base.Read) (string, error) {
	frozen, err := fsdp.FrozenBy(m.run.Train.Frozen)
	if err != nil {
		return "", err
	}
	return fsdp.NewLayout(trained, frozen).StateHash(read)
}

func (m *Model) checkHash(trained model.Model, read base.Read) error {
	hash, err := m.stateHash(trained, read)
	if files := m.Config.layout; err == nil && hash != m.Config.StateHash {
		err = fmt.Errorf("%s has state hash %s, %s says %s: the parameters were changed, or the two files come from "+
			"different runs (if you changed them, remove shoal_run_file from %[3]s)",
			files.weights, hash, files.config, m.Config.StateHash)
	}
	return err
}
