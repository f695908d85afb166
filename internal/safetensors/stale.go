package safetensors

import (
	"errors"
	"os"
	"path/filepath"

	"shoal/internal/durable"
)

const partMark = ".part" // marks an incomplete file; see durable.Unfinished

func there(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// RemoveStale removes the temporary files that killed writers of path left behind. A running writer's file stays,
// because it is locked (on Windows, open). On systems without locks, all files stay.
func RemoveStale(path string) error {
	names, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range names {
		if final, ok := durable.Unfinished(e.Name()); !ok || final != filepath.Base(path) || !e.Type().IsRegular() {
			continue
		}
		errs = append(errs, removeIfFree(filepath.Join(filepath.Dir(path), e.Name())))
	}
	return errors.Join(errs...)
}
