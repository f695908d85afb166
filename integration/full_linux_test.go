package integration

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"shoal"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/need"
)

// smallDisk mounts a file system of the given size and returns its path.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	need.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("shoal", dir, "tmpfs", 0, "size="+size); err != nil {
		need.Skip(t, "permission to mount", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// A disk that is too small for the model is detected before training.
func TestNoRoomForModel(t *testing.T) {
	dir := smallDisk(t, "64k")
	_, err := shoal.Run(t.Context(), shoal.Config{RunFile: tasktest.Small(), Out: filepath.Join(dir, "model"),
		Listen:   loopback,
		Progress: func(shoal.Progress) { t.Error("training started") }})
	var wrong *shoal.ConfigError
	if !errors.As(err, &wrong) || wrong.Field != "out" || !strings.Contains(err.Error(), "left") {
		t.Errorf("run ended with %v", err)
	}
}
