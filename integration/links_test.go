package integration

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/testing/tier"
	"shoal/peer"
)

// A peer is banned, and the run is paused and resumed. The peer is still out, with the old link and without a key file.
// No checkpoint has the secret, and nothing is left of the links when the run has finished.
func TestBansLast(t *testing.T) {
	tier.NeedFull(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	cfgs := peers(3, func(_ int, c *shoal.Config) { c.Links, c.Checkpoint = t.TempDir(), t.TempDir() })
	starter, third := &cfgs[0], cfgs[2]
	starter.RunFile.Train.Steps = 100
	givenUp, stop := context.WithCancel(ctx) // an earlier run has claimed the folder
	earlier := *starter
	earlier.Peers, earlier.Listen, earlier.OnLink = 2, loopback, func(string) { stop() }
	shoal.Run(givenUp, earlier)
	l := &liar{lie: whenComputing(notANumber), told: func(time.Time) {}}
	l.install(&cfgs[2])
	var live *shoal.Live
	starter.OnLive = func(l *shoal.Live) { live = l }
	starter.OnOwnLink = func(link string) { third.Link = link }
	starter.Progress = func(shoal.Progress) {
		if l.on.Store(true); len(live.Status().Banned) > 0 {
			live.Pause()
		}
	}
	_, errs := runAll(ctx, func() {}, cfgs)
	if _, paused := errors.AsType[*shoal.PausedError](errs[0]); !paused || errs[2] == nil {
		t.Fatalf("the peers ended with %v", errs)
	}
	link, _ := peer.ParseLink(third.Link)
	if id := checkpoint.FirstID(starter.Checkpoint); id != link.Run {
		t.Errorf("the folder belongs to run %s, and the link to %s", id, link.Run)
	}
	filepath.WalkDir(starter.Checkpoint, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); strings.Contains(string(content), link.Secret) {
			t.Errorf("%s has the secret", path)
		}
		return nil
	})

	var refused error
	starter.Resume, starter.Listen, third.Listen = true, loopback, loopback
	starter.Progress, starter.OnOwnLink = nil, func(string) { _, refused = shoal.Run(ctx, third) }
	if _, err := shoal.Run(ctx, *starter); err != nil {
		t.Fatal(err)
	}
	if refused == nil || !strings.Contains(refused.Error(), "is banned: it got NaN") {
		t.Errorf("the banned peer ended with %v", refused)
	}
	if left, _ := os.ReadDir(starter.Links); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}
