package modeldir

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/durable"
	"shoal/internal/pretrained"
	"shoal/internal/safetensors"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
)

// Check checks before training that the model's files can be written to dir. It also removes temporary files left by
// killed runs.
func Check(dir string, t *task.Task) error { return checkFolder(dir, t, false) }

// checkFolder is Check for weights of two bytes if half is set.
func checkFolder(dir string, t *task.Task, half bool) error {
	c, err := newCompanions(t)
	if err != nil {
		return setting.Invalid("", err)
	}
	need := modelBytes(t.Model)
	if half {
		need /= 2
	}
	for _, content := range c.files {
		need += int64(len(content))
	}
	names := append(slices.Sorted(maps.Keys(c.files)), c.layout.weights, c.layout.config)
	if err = checkNames(dir, names); err == nil {
		err = cmp.Or(checkReplaceable(dir, t.Parent), checkRoom(dir, "the model", need))
	}
	if err != nil {
		return setting.Invalid("out", err)
	}
	return nil
}

// checkNames checks that only regular files have the names of the model's files, and removes stale temporary files.
func checkNames(dir string, names []string) error {
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a file, but the model's %s goes there: choose another folder", path, name)
		}
		if err := safetensors.RemoveStale(path); err != nil {
			return fmt.Errorf("remove an earlier run's temporary files: %w", err)
		}
	}
	return nil
}

// checkReplaceable keeps a fine-tuning run from replacing its parent or another downloaded model.
func checkReplaceable(dir string, parent fs.FS) error {
	if holdsParent(dir, parent) {
		return fmt.Errorf("%s holds the model that the run starts from: choose another folder", dir)
	}
	if parent != nil && previous(dir).foreign() {
		return fmt.Errorf("%s holds a model that Shoal didn't write: choose another folder", dir)
	}
	return nil
}

// holdsParent goes by content, because joiners and checkpoints don't know the parent's path.
func holdsParent(dir string, parent fs.FS) bool {
	here, err := os.ReadFile(filepath.Join(dir, pretrained.ConfigFile))
	if err != nil || parent == nil {
		return false
	}
	there, err := fs.ReadFile(parent, pretrained.ConfigFile)
	return err == nil && bytes.Equal(here, there)
}

// modelBytes returns the approximate size of a model's files.
func modelBytes(m model.Model) int64 {
	need := int64(1 << 16) // headers and config.json
	for _, u := range m.Units() {
		for _, p := range u.Params {
			need += 4 * int64(p.Len())
		}
	}
	return need
}

// checkRoom returns an error if dir's disk is known to lack the given number of free bytes.
func checkRoom(dir, what string, need int64) error {
	if free, ok := sysinfo.FreeBytes(dir); ok && free < need {
		return fmt.Errorf("%s needs %s, and the disk of %s has %s left", what, report.Bytes(need), dir, report.Bytes(free))
	}
	return nil
}

// CheckPause creates dir and checks that a checkpoint of the model fits in it.
func CheckPause(dir string, m model.Model, train runfile.Train) error {
	if _, err := durable.MakeFolder(dir); err != nil {
		return err
	}
	copies := int64(3) // the parameters and AdamW's two moments
	if train.Keep == "best" {
		copies++
	}
	return checkRoom(dir, "a checkpoint", copies*modelBytes(m))
}
