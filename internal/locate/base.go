//go:build !js

package locate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"shoal/internal/base"
	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/hub"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/userdir"
)

// quantized matches the usual names of quantized copies of a model.
var quantized = regexp.MustCompile(`(?i)[-_.](bnb|[48]bit|gptq|awq|fp8)\b`)

// baseOf finds the model that an adapter was trained on. It prefers what is on this machine to a download.
func (f finder) baseOf(ctx context.Context, adapter string) (string, error) {
	about, err := pretrained.ReadLineage(os.DirFS(adapter))
	if err != nil {
		return "", err
	}
	var near []string
	if Name(adapter) == adapter && about.Name != "" { // a stranger's adapter doesn't choose among this machine's folders
		near = []string{about.Name, filepath.Join(adapter, "..", about.Name)}
	}
	if own := about.Base; own != nil {
		snapshots := f.hub.Snapshots()
		// Revisions often share their weights, and the adapter's own has the right tokenizer too.
		if i := slices.IndexFunc(snapshots, func(dir string) bool { return filepath.Base(dir) == own.Revision }); i > 0 {
			snapshots[0], snapshots[i] = snapshots[i], snapshots[0]
		}
		for _, dir := range slices.Concat(near, snapshots, remembered()) {
			if about.Fits(os.DirFS(dir)) && holds(ctx, dir, own) {
				return dir, nil
			}
		}
		m, err := task.BuildTrained(about.Run)
		if f.Converted && err == nil && base.New(m, base.Form(about.Run.LoRA.Base)).InCache(cache.Of(ctx), own) {
			return "", nil
		}
	} else if i := slices.IndexFunc(near, isModel); i >= 0 {
		return near[i], nil
	}
	return f.fetchBase(ctx, about)
}

// fetchBase gets an adapter's base by its name.
func (f finder) fetchBase(ctx context.Context, about *pretrained.Lineage) (string, error) {
	name := about.Name
	if about.Revision != "" {
		name += "@" + about.Revision
	}
	switch {
	case name == "":
		return "", fmt.Errorf("the adapter doesn't name its base: %s", setting.OpenAdapter)
	case quantized.MatchString(about.Name):
		return "", fmt.Errorf("the adapter's base %.100q is quantized, and Shoal needs the original: %s",
			about.Name, setting.OpenAdapter)
	case !hub.IsName(name) && (about.Base != nil || !hub.IsName("owner/"+name)): // peft also knows "gpt2"
		return "", fmt.Errorf("the adapter's base %.100q is not on this machine: %s", about.Name, setting.OpenAdapter)
	}
	dir, err := f.fetch(ctx, name)
	if err != nil {
		return "", fmt.Errorf("its base %w; or %s", err, setting.OpenAdapter)
	}
	return dir, nil
}

// compare warns about an adapter from peft that was trained on a quantized base. Shoal's own are checked by hash.
func (f finder) compare(adapter string) {
	about, err := pretrained.ReadLineage(os.DirFS(adapter)) // opening the adapter reports any error
	if err == nil && about.Base == nil && quantized.MatchString(about.Name) {
		f.hub.Notice(fmt.Sprintf("the adapter was trained on the quantized %.100q, so with the original weights it may "+
			"answer a little differently", about.Name))
	}
}

func isModel(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, pretrained.ConfigFile))
	return err == nil
}

// holds reports whether dir has a parent's weights. It hashes them only if their names and sizes agree.
func holds(ctx context.Context, dir string, p *data.Parent) bool {
	var names []string
	for _, f := range p.Weights() {
		if info, err := os.Stat(filepath.Join(dir, f.Name)); err != nil || info.Size() != f.Size ||
			!info.Mode().IsRegular() || !filepath.IsLocal(f.Name) {
			return false
		}
		names = append(names, f.Name)
	}
	if len(names) == 0 || !isModel(dir) {
		return false
	}
	files, err := data.OpenCachedModel(ctx, dir, names, cache.Of(ctx))
	if err != nil {
		return false
	}
	defer files.Close()
	return slices.Equal(files.Manifest().Files, p.Weights())
}

// notes returns the folder that has a file with the path of each base that this user has trained on, or "".
func notes() string {
	dir, _ := userdir.Bases.Path()
	return dir
}

// Remember notes where a base is, since an adapter doesn't reveal its path. Failing to do so only costs the user a
// flag later.
func Remember(ctx context.Context, dir string) {
	dir, err := filepath.Abs(dir)
	if err != nil || cache.Of(ctx) == nil || Name(dir) != dir || !isModel(dir) || os.MkdirAll(notes(), 0o700) != nil {
		return
	}
	_ = durable.Write(filepath.Join(notes(), fmt.Sprintf("%.8x", sha256.Sum256([]byte(dir)))), []byte(dir), 0o600)
}

func remembered() (dirs []string) {
	files, _ := os.ReadDir(notes())
	for _, f := range files {
		if dir, err := os.ReadFile(filepath.Join(notes(), f.Name())); err == nil {
			dirs = append(dirs, string(dir))
		}
	}
	return dirs
}
