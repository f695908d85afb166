package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"shoal/internal/testing/tier"

	"shoal"
)

// The disk has room for fewer than two checkpoints. The first is saved and stays usable. The later ones fail and leave
// no files behind. The user is told once, and training continues.
func TestCheckpointsOnAFullDisk(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	full := t.TempDir()
	runTogether(t, savingPeers(2, full, nil)...)
	list, err := shoal.Checkpoints(full)
	if err != nil {
		t.Fatal(err)
	}
	dir := smallDisk(t, fmt.Sprint(list[0].Bytes*7/4))
	said := make([]notices, 2)
	for i, got := range runTogether(t, savingPeers(2, dir, func(i int, c *shoal.Config) { c.OnNotice = said[i].add })...) {
		sameRun(t, want, got)
		if said[i].count("the checkpoint of step 20 was not saved, but training continues") != 1 ||
			said[i].count("no space left on device") != 1 || len(said[i].lines) != 1 {
			t.Errorf("peer %d said %q", i, said[i].lines)
		}
	}
	if got := foldersIn(t, dir); !slices.Equal(got, []string{"step-000000010"}) {
		t.Errorf("found %v, want only the checkpoint of step 10", got)
	}
	if parts, _ := filepath.Glob(filepath.Join(dir, "*", "*.part*")); len(parts) > 0 {
		t.Errorf("%v are left", parts)
	}
	got := runTogether(t, savingPeers(1, copyFolder(t, dir), func(_ int, c *shoal.Config) { c.Resume = true })...)[0]
	if sameRun(t, want, got); got.ResumedStep != 10 {
		t.Errorf("resumed at step %d", got.ResumedStep)
	}
	if _, err := os.Stat(filepath.Join(dir, "run.json")); err != nil {
		t.Error(err)
	}
}
