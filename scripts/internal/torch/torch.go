// Package torch runs the Python processes that Shoal is compared with. models.py defines their models.
package torch

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Environment adapts env for a Python process. It removes variables that slow OpenBLAS down, sets every library's
// thread count, puts the compiler cache in build/, and makes this folder importable. Call it from the repository root.
func Environment(env []string, threads int) ([]string, error) {
	root, err := filepath.Abs(".")
	if err != nil {
		return nil, err
	}
	cache, models := filepath.Join(root, "build/torchinductor"), filepath.Join(root, "scripts/internal/torch")
	env = slices.DeleteFunc(env, func(s string) bool {
		return strings.HasPrefix(s, "OPENBLAS_CORETYPE=") || strings.HasPrefix(s, "OPENBLAS_L2_SIZE=")
	})
	for _, name := range []string{"OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS"} {
		env = append(env, name+"="+strconv.Itoa(threads))
	}
	return append(env, "TORCHINDUCTOR_CACHE_DIR="+cache, "PYTHONPATH="+models, "PYTHONDONTWRITEBYTECODE=1"), nil
}
