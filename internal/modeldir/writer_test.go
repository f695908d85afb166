package modeldir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/runfile"
)

func TestHeirRemovesKilledPeersFile(t *testing.T) {
	dir := t.TempDir()
	stale := filepath.Join(dir, pretrained.WeightsFile+".part"+strings.Repeat("A", 26))
	if err := os.WriteFile(stale, []byte("half a model"), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := task.BuildModel(runfile.Default().Model)
	if err != nil {
		t.Fatal(err)
	}
	w := &Writer{model: m, companions: &companions{layout: wholeLayout},
		Spare: func(error) (string, error) { return dir, nil }}
	if err := w.move(nil); err != nil {
		t.Fatal(err)
	}
	defer w.file.Abort()
	if _, err := os.Stat(stale); !os.IsNotExist(err) {
		t.Errorf("the killed peer's file is still there: %v", err)
	}
}
