package safetensors

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

const partMark = ".part" // marks an incomplete file; partRandom letters follow
const partRandom = 26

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
		random, ok := strings.CutPrefix(e.Name(), filepath.Base(path)+partMark)
		if !ok || len(random) != partRandom || strings.Trim(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") != "" ||
			!e.Type().IsRegular() {
			continue
		}
		errs = append(errs, removeIfFree(filepath.Join(filepath.Dir(path), e.Name())))
	}
	return errors.Join(errs...)
}
