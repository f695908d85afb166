//go:build !js

// Package locate turns what a user calls a model into folders. That may be a folder, a name on Hugging Face, or an
// adapter, whose base is then looked for.
package locate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/data"
	"shoal/internal/hub"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/runfile"
)

// Options say what is needed of a model.
type Options struct {
	NoWeights bool // the base's weights are not fetched
	// Converted allows an empty base as the result, if the context's cache has the adapter's base in converted form.
	Converted bool
	Began     *data.Parent      // the parent of a run that is resumed; its names keep their revisions
	Notice    func(text string) // may be nil
}

// IsName reports whether a model is to be looked up on Hugging Face. A folder of that name wins.
func IsName(model string) bool {
	_, err := os.Lstat(model)
	return err != nil && hub.IsName(model)
}

// Model returns the folders of a model and of its adapter, which may be empty. If model is itself an adapter, base is
// the model that it was trained on. A path is returned even if nothing is there: opening it says what is wrong.
func Model(ctx context.Context, model, adapter string, o Options) (base, adapterDir string, err error) {
	f := finder{o, hub.FromEnv(o.Notice)}
	if adapterDir, err = f.folder(ctx, adapter); err != nil {
		return "", "", err
	}
	if adapterDir != "" && f.Began == nil { // its base's name means the revision that it was trained on
		if about, err := pretrained.ReadLineage(os.DirFS(adapterDir)); err == nil {
			f.Began = about.Base
		}
	}
	if base, err = f.folder(ctx, model); err != nil {
		return "", "", err
	}
	switch {
	case adapter != "":
		f.compare(adapterDir)
	case base != "" && pretrained.IsAdapter(os.DirFS(base)):
		adapterDir = base
		if base, err = f.baseOf(ctx, adapterDir); err != nil {
			err = fmt.Errorf("%s: %w", model, err)
		}
	}
	return base, adapterDir, err
}

// Tokenizer returns the folder that has the tokenizer of a model or an adapter.
func Tokenizer(ctx context.Context, model string, notice func(string)) (string, error) {
	f := finder{Options{NoWeights: true}, hub.FromEnv(notice)}
	dir, err := f.folder(ctx, model)
	if folder := os.DirFS(dir); err == nil && pretrained.IsAdapter(folder) &&
		!pretrained.InAdapter(folder, pretrained.TokenizerFile) {
		return f.baseOf(ctx, dir)
	}
	return dir, err
}

// Draft replaces model.from and lora.from by folders. If model.from is an adapter, that becomes lora.from.
func Draft(ctx context.Context, d *runfile.Draft, o Options) error {
	model, err := finder{o, hub.FromEnv(o.Notice)}.folder(ctx, cmp.Or(d.From(), d.Adapter()))
	if err != nil || model == "" {
		return err
	}
	adapter := d.Adapter()
	if d.From() == "" || pretrained.IsAdapter(os.DirFS(model)) {
		adapter = ""
	}
	base, adapter, err := Model(ctx, model, adapter, o)
	if err != nil {
		return err
	}
	if adapter == "" && d.Adapter() != "" {
		return fmt.Errorf("%s holds no adapter: give the folder that has %s", d.Adapter(), pretrained.AdapterConfigFile)
	}
	if d.Set("model.from", base); adapter != "" {
		d.Set("lora.from", adapter)
	}
	return nil
}

// Name returns OWNER/NAME@COMMIT for a folder in Hugging Face's cache, which means the same on any machine. It returns
// any other folder as it is.
func Name(dir string) string {
	if name, commit := task.NameOfFolder(dir); commit != "" && hub.IsName(name) &&
		filepath.Join(dir, "..", "..", "..") == hub.FromEnv(nil).Cache {
		return name + "@" + commit
	}
	return dir
}

type finder struct {
	Options
	hub *hub.Client
}

func (f finder) folder(ctx context.Context, model string) (string, error) {
	if !IsName(model) {
		return model, nil
	}
	return f.fetch(ctx, model)
}

// fetch returns the folder of a model or adapter on the hub.
func (f finder) fetch(ctx context.Context, name string) (string, error) {
	s, err := f.hub.Open(ctx, f.pinned(name))
	if err == nil {
		err = f.fill(ctx, s)
	}
	if _, partial := errors.AsType[lacking](err); partial && s.Unseen != nil {
		again := *f.hub
		again.Insist = true
		return finder{f.Options, &again}.fetch(ctx, name)
	}
	if err != nil {
		return "", fmt.Errorf("%.200s: %w", name, err)
	}
	s.Keep()
	return s.Dir(), nil
}

// pinned adds the revision that a resumed run began with, unless the name has a commit already.
func (f finder) pinned(name string) string {
	repo, revision, _ := strings.Cut(name, "@")
	switch p := f.Began; {
	case p == nil || pretrained.IsCommit(revision):
	case p.Name == repo && p.Revision != "":
		return repo + "@" + p.Revision
	case strings.HasPrefix(p.Adapter, repo+"@"):
		return p.Adapter
	}
	return name
}

// fill fetches the files that Shoal reads. It takes all companions, because a run's hash covers those that are there.
func (f finder) fill(ctx context.Context, s *hub.Snapshot) error {
	if err := s.Fetch(ctx, pretrained.ConfigFile); err != nil {
		return err
	}
	folder := os.DirFS(s.Dir())
	has := func(name string) bool {
		_, err := fs.Stat(folder, name)
		return err == nil
	}
	if !has(pretrained.ConfigFile) {
		if err := s.Fetch(ctx, pretrained.AdapterConfigFile); err != nil {
			return err
		}
		if !has(pretrained.AdapterConfigFile) {
			return lacks(s, pretrained.ConfigFile)
		}
		err := s.Fetch(ctx, append([]string{pretrained.AdapterWeightsFile, pretrained.RecordFile},
			pretrained.CompanionFiles...)...)
		if err == nil && !has(pretrained.AdapterWeightsFile) {
			err = lacks(s, pretrained.AdapterWeightsFile)
		}
		return err
	}
	if _, err := pretrained.Architecture(folder); err != nil && !f.NoWeights { // before gigabytes are fetched in vain
		return err
	}
	if err := s.Fetch(ctx, pretrained.CompanionFiles...); err != nil || f.NoWeights {
		return err
	}
	if err := s.Fetch(ctx, pretrained.WeightsFile); err != nil || has(pretrained.WeightsFile) {
		return err
	}
	if err := s.Fetch(ctx, pretrained.IndexFile); err != nil {
		return err
	}
	if !has(pretrained.IndexFile) {
		return lacks(s, pretrained.WeightsFile)
	}
	shards, err := pretrained.Shards(folder)
	if err == nil {
		err = s.Fetch(ctx, shards...)
	}
	if i := slices.IndexFunc(shards, func(name string) bool { return !has(name) }); err == nil && i >= 0 {
		err = lacks(s, shards[i])
	}
	return err
}

type lacking string

func (l lacking) Error() string { return string(l) }

func lacks(s *hub.Snapshot, name string) error {
	cure := "choose a model in the format of transformers, with safetensors weights"
	if slices.ContainsFunc(s.Listed, func(file string) bool { return path.Ext(file) == ".gguf" }) {
		cure = "GGUF is not supported, so give the name of the original model"
	}
	return lacking(fmt.Sprintf("it has no %s: %s", name, cure))
}
