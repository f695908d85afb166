package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
)

// keepPrivate is how long the checkpoint of an unfinished run stays in the cache of a peer that had joined it.
const keepPrivate = 30 * 24 * time.Hour

// spareCheckpoints finds a folder for checkpoints when the user has named none. See shoal.Config.SpareCheckpoint. The
// peer that starts a run gets a folder named after it, and the others save in their caches.
type spareCheckpoints struct {
	obs     *observers
	private bool
	cache   string // Config.Cache

	mu   sync.Mutex
	left []string // places not yet tried
	made []string
}

// newSpareCheckpoints sets cfg.SpareCheckpoint. The caller must call tidy when the run has ended.
func newSpareCheckpoints(cfg *shoal.Config, obs *observers) *spareCheckpoints {
	s := &spareCheckpoints{obs: obs, private: cfg.RunFile == nil || cfg.Cluster != nil && !cfg.Cluster.First,
		cache: cfg.Cache, left: fallbackDirs()}
	cfg.SpareCheckpoint = s.next
	return s
}

func (s *spareCheckpoints) next(run string, why error) (dir string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch l := s.obs.live.Load(); {
	case s.private && why == nil:
		dir, err = s.inCache(run)
	case s.private || l == nil:
		err = errNoOtherFolder
	default:
		if why == nil {
			s.left = fallbackDirs()
		}
		for err = errNoOtherFolder; err != nil && len(s.left) > 0; s.left = s.left[1:] {
			dir, err = newFolderIn(s.left[0], checkpointsName(l.Status().Name), l.CheckPause)
		}
	}
	if err == nil {
		s.made = append(s.made, dir)
		s.remember(run, dir)
	}
	return dir, err
}

// elsewhere is the file in a run's private folder that names another folder in which this machine has saved the run.
const elsewhere = "elsewhere"

// remember lets a later `shoal join` find a folder that Shoal has chosen. If that fails, only --checkpoint does.
func (s *spareCheckpoints) remember(run, dir string) {
	if own, err := privateFolder(s.cache, run); err == nil && run != "" && own != dir && os.MkdirAll(own, 0o700) == nil {
		durable.Write(filepath.Join(own, elsewhere), []byte(absolute(dir)), 0o600)
	}
}

// lastSavedIn returns a run's private folder, or the folder that it names if that has a newer checkpoint. A peer that
// joins keeps only one, so it stays out of a folder with checkpoints that the run file has asked for.
func lastSavedIn(private, run string) string {
	named, _ := os.ReadFile(filepath.Join(private, elsewhere))
	dir := string(named)
	if dir == "" || checkpoint.FirstID(dir) != run {
		return private
	}
	// A stop may cut the clock's checkpoint short, and then save that same step in the other folder.
	if cmp.Or(lastStep(dir)-lastStep(private), wholeStep(dir)-wholeStep(private)) <= 0 {
		return private
	}
	if r, err := shoal.ParseRunFile([]byte(checkpoint.OwnerOf(dir).RunFile)); err != nil || r.Checkpoint.Every > 0 {
		return private
	}
	return dir
}

// wholeStep returns the step of the newest checkpoint that is whole in dir, or 0.
func wholeStep(dir string) int {
	entries, _ := checkpoint.List(dir)
	return checkpoint.NewestWhole(entries)
}

// lastStep returns the newest step of which dir has anything, or 0.
func lastStep(dir string) int {
	if list, _ := checkpoint.List(dir); len(list) > 0 {
		return list[len(list)-1].Step
	}
	return 0
}

var errNoOtherFolder = errors.New("there is no other folder for it")

// privateFolder returns where a peer that has joined a run saves it. root is Config.Cache.
func privateFolder(root, run string) (string, error) {
	switch root {
	case "none":
		return "", errors.New("this peer has no cache, and no --checkpoint folder")
	case "":
		user, err := os.UserCacheDir()
		if err != nil {
			return "", err
		}
		root = filepath.Join(user, "shoal")
	}
	return filepath.Join(root, "checkpoints", "run-"+folderName(run)), nil // the id comes from another peer
}

// inCache returns a run's folder in the cache, and removes those of runs that were given up.
func (s *spareCheckpoints) inCache(run string) (string, error) {
	dir, err := privateFolder(s.cache, run)
	if err != nil {
		return "", err
	}
	root, own := filepath.Split(dir)
	if err := os.MkdirAll(root, 0o700); err != nil {
		return "", err
	}
	runs, _ := os.ReadDir(root)
	for _, e := range runs {
		info, err := e.Info()
		if err == nil && strings.HasPrefix(e.Name(), "run-") && e.Name() != own && time.Since(info.ModTime()) > keepPrivate {
			os.RemoveAll(filepath.Join(root, e.Name()))
		}
	}
	return lastSavedIn(dir, run), nil
}

// current returns the folder that was handed out last, or "".
func (s *spareCheckpoints) current() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.made) == 0 {
		return ""
	}
	return s.made[len(s.made)-1]
}

// visible is like current, but never returns a folder in the cache.
func (s *spareCheckpoints) visible() string {
	if s.private {
		return ""
	}
	return s.current()
}

// tidy removes the folders that have no checkpoints, and those in the cache if the run has finished. Until then,
// another peer on this machine may be using them. given is the --checkpoint folder.
func (s *spareCheckpoints) tidy(given string, finished bool) {
	for _, dir := range append(s.made, given) {
		run := checkpoint.FirstID(dir)
		if own, err := privateFolder(s.cache, run); err == nil && run != "" && dir != "" && finished {
			os.RemoveAll(own)
			os.Remove(filepath.Dir(own))
		}
		if !s.private && dir != given {
			removeIfUnused(dir)
		}
	}
}

// checkpointsName returns the name of a run's folder of checkpoints, if the user has given none.
func checkpointsName(run string) string { return folderName(run) + "-checkpoint" }

func removeIfUnused(dir string) {
	if list, err := shoal.Checkpoints(dir); err == nil && len(list) == 0 {
		os.RemoveAll(dir)
	}
}

// pauseFolders holds the candidate folders for the checkpoint of a stopped run.
type pauseFolders struct {
	list []string // in order of preference
	new  []string // the folders in list that find created
	err  error    // the first reason why a folder was rejected
}

// find collects folders with enough space: the --checkpoint folder, if given, then a new one in each of the
// fallbackDirs.
func (p *pauseFolders) find(given, run string, fits func(dir string) error) {
	if given != "" {
		if p.err = fits(given); p.err == nil {
			p.list = append(p.list, given)
		}
	}
	for _, place := range fallbackDirs() {
		dir, err := newFolderIn(place, checkpointsName(run), fits)
		if err != nil {
			p.err = cmp.Or(p.err, err)
			continue
		}
		p.list, p.new = append(p.list, dir), append(p.new, dir)
	}
}

// none returns the notice for the case that no folder was found.
func (p *pauseFolders) none() string {
	return fmt.Sprintf("nothing can be saved now, so training continues: %v. Press Ctrl-C again to quit without saving",
		p.err)
}

// tidy removes the new folders that got no checkpoint.
func (p *pauseFolders) tidy() {
	for _, dir := range p.new {
		removeIfUnused(dir)
	}
}

// newest returns the newest usable checkpoint in dir, or nil.
func newest(dir string) *shoal.Checkpoint {
	list, _ := shoal.Checkpoints(dir)
	list = slices.DeleteFunc(list, func(c shoal.Checkpoint) bool { return c.Err != nil })
	if len(list) == 0 {
		return nil
	}
	return &list[len(list)-1]
}
