package modeldir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"shoal/internal/base"
	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/model"
	"shoal/model/lora"
	"shoal/runfile"
)

// adapter is an open adapter folder.
type adapter struct {
	*pretrained.Adapter
	dir     string
	own     bool                        // Shoal trained it; the Model's Config and run are then the adapter's
	form    base.Form                   // of the base that it was trained on
	tensors map[string]model.BaseTensor // that base's
}

// OpenWithAdapter opens the model in dir with the adapter in another folder. If dir is empty, the base must be in the
// cache in converted form.
func OpenWithAdapter(dir, adapterDir string) (*Model, error) {
	folder, err := pretrained.Dir(adapterDir)
	if err != nil {
		return nil, fmt.Errorf("no adapter: %w", err)
	}
	if dir == "" {
		return openAlone(adapterDir, folder)
	}
	if pretrained.IsAdapter(os.DirFS(dir)) && !pretrained.IsAdapter(folder) {
		return nil, fmt.Errorf("%s holds an adapter, and %s doesn't: swap the two", dir, adapterDir)
	}
	m, err := Open(dir)
	if err != nil {
		return nil, err
	}
	if err := m.openAdapter(adapterDir, folder); err != nil {
		m.Close()
		return nil, fmt.Errorf("%s: %w", adapterDir, err)
	}
	return m, nil
}

// errOnlyConverted is the result of reading the weights of a model from openAlone.
var errOnlyConverted = errors.New("the files of the adapter's base are needed: " + setting.OpenAdapter)

// openAlone opens an adapter that Shoal has trained. Its folder has all of the base except the weights.
func openAlone(dir string, folder fs.FS) (*Model, error) {
	about, err := pretrained.ReadLineage(folder)
	if err == nil && about.Base == nil {
		err = errOnlyConverted
	}
	m := &Model{weights: &pretrained.Weights{}}
	m.codec, m.template = sync.OnceValues(m.loadCodec), sync.OnceValues(m.loadTemplate)
	if err == nil {
		m.run = about.Run
		m.network, err = task.BuildModel(m.run.Model)
	}
	if err == nil {
		err = m.openAdapter(dir, folder)
	}
	if err != nil {
		m.Close()
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return m, nil
}

func (m *Model) openAdapter(dir string, folder fs.FS) error {
	if !m.run.Model.Language() {
		return fmt.Errorf("only a language model can have an adapter, and %s classifies images", m.dir)
	}
	opened, err := pretrained.OpenAdapter(folder, m.network)
	if err != nil {
		return err
	}
	m.adapter = &adapter{Adapter: opened, dir: dir, form: base.FP32, tensors: map[string]model.BaseTensor{}}
	for _, t := range lora.Tensors(m.network) {
		m.adapter.tensors[t.Name] = t
	}
	m.folder = adapted{base: m.folder, adapter: folder}
	if m.companions, err = pretrained.Companions(m.folder); err != nil {
		return err
	}
	switch record, err := adapterLayout.readConfig(dir); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: %w", pretrained.RecordFile, err)
	case record.RunFile != "":
		return m.takeRecord(record)
	}
	return nil
}

// takeRecord makes the adapter's run the model's.
func (m *Model) takeRecord(record Config) error {
	run, err := runfile.Parse([]byte(record.RunFile))
	switch {
	case err != nil:
		return fmt.Errorf("%s: shoal_run_file: %w", pretrained.RecordFile, err)
	case !run.LoRA.On() || record.Base == nil:
		return fmt.Errorf("%s describes no adapter: the file was changed", pretrained.RecordFile)
	case run.Model.CheckParent(m.run.Model) != nil:
		return m.otherBase(record.Base, "architecture")
	}
	m.Config, m.run = record, run.WithoutPaths()
	m.adapter.own, m.adapter.form = true, base.Form(run.LoRA.Base)
	m.network, err = task.BuildModel(run.Model) // with the run's context
	return err
}

func (m *Model) otherBase(trainedOn *data.Parent, what string) error {
	return fmt.Errorf("the adapter was trained on %.100q, and %s differs from that model in its %s: give that model",
		trainedOn.Name, m.dir, what)
}

// verifyAdapter checks the adapter against its state hash, and the base against the hashes of its weights' files.
func (m *Model) verifyAdapter(ctx context.Context, hashes *cache.Cache) error {
	trained, err := task.Adapt(m.network, m.run)
	if err != nil {
		return err
	}
	if err := m.checkHash(trained, until(ctx, m.adapter.Read)); err != nil || m.dir == "" {
		return err
	}
	names, err := pretrained.Files(os.DirFS(m.dir))
	if err != nil {
		return err
	}
	files, err := data.OpenCachedModel(ctx, m.dir, names, hashes)
	if err != nil {
		return err
	}
	defer files.Close()
	if here := (data.Parent{Files: files.Manifest().Identity}); !slices.Equal(here.Weights(), m.Config.Base.Weights()) {
		return m.otherBase(m.Config.Base, "weights")
	}
	return nil
}

// adapted is the folder of a base, in which the files of its adapter take precedence. base is nil after openAlone.
type adapted struct{ base, adapter fs.FS }

// Open implements fs.FS.
func (a adapted) Open(name string) (fs.File, error) {
	switch {
	case a.base == nil && name == pretrained.ConfigFile:
		return a.adapter.Open(pretrained.RecordFile)
	case a.base == nil || pretrained.InAdapter(a.adapter, name):
		return a.adapter.Open(name)
	}
	return a.base.Open(name)
}
