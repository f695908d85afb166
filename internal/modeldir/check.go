package modeldir

import (
	"fmt"
	"os"
	"path/filepath"

	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
)

// Check checks before training that the model's files can be written to dir. It also removes temporary files left by
// killed runs.
func Check(dir string, m model.Model) error {
	for _, name := range []string{modelFile, configFile} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return setting.Invalid("out",
				fmt.Errorf("%s is not a file, but the model's %s goes there: choose another folder", path, name))
		}
		if err := safetensors.RemoveStale(path); err != nil {
			return setting.Invalid("out", fmt.Errorf("remove an earlier run's temporary files: %w", err))
		}
	}
	if err := checkRoom(dir, "the model", modelBytes(m)); err != nil {
		return setting.Invalid("out", err)
	}
	return nil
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
