package rundir

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/resume"
	"shoal/internal/userdir"
)

// keepPrivate is how long the checkpoint of an unfinished run stays in the cache of a peer that had joined it.
const keepPrivate = 30 * 24 * time.Hour

// SpareCheckpoints finds a folder for checkpoints when the user has named none. See shoal.Config.SpareCheckpoint. The
// peer that starts a run gets a folder named after it, and the others save in their caches.
type SpareCheckpoints struct {
	live    func() *shoal.Live // returns nil until this peer has joined
	private bool
	cache   string // Config.Cache

	mu   sync.Mutex
	left []string // places not yet tried
	made []string
}

// NewSpareCheckpoints sets cfg.SpareCheckpoint. The caller must call Tidy when the run has ended.
func NewSpareCheckpoints(cfg *shoal.Config, live func() *shoal.Live) *SpareCheckpoints {
	s := &SpareCheckpoints{live: live, private: cfg.RunFile == nil || cfg.Cluster != nil && !cfg.Cluster.First,
		cache: cfg.Cache, left: fallbackDirs()}
	cfg.SpareCheckpoint = s.next
	return s
}

func (s *SpareCheckpoints) next(run string, why error) (dir string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch l := s.live(); {
	case s.private && why == nil:
		dir, err = s.inCache(run)
	case s.private || l == nil:
		err = errNoOtherFolder
	default:
		if why == nil {
			s.left = fallbackDirs()
		}
		for err = errNoOtherFolder; err != nil && len(s.left) > 0; s.left = s.left[1:] {
			dir, err = newFolderIn(s.left[0], CheckpointsName(l.Status().Name), l.CheckPause)
		}
	}
	if err == nil {
		s.made = append(s.made, dir)
		s.Remember(run, dir)
	}
	return dir, err
}

// elsewhere is the file in a run's private folder that names another folder in which this machine has saved the run.
const elsewhere = "elsewhere"

// Remember lets a later `shoal join` find a folder that Shoal has chosen. If that fails, only --checkpoint does.
func (s *SpareCheckpoints) Remember(run, dir string) {
	if own, err := privateFolder(s.cache, run); err == nil && run != "" && own != dir && os.MkdirAll(own, 0o700) == nil {
		durable.Write(filepath.Join(own, elsewhere), []byte(Absolute(dir)), 0o600)
	}
}

// LastSavedIn returns a run's folder in the cache, or the one that it names if that is better. cache is Config.Cache.
func LastSavedIn(cache, run string) string {
	private, err := privateFolder(cache, run)
	if err != nil {
		return ""
	}
	named, _ := os.ReadFile(filepath.Join(private, elsewhere))
	if dir := string(named); dir != "" && checkpoint.FirstID(dir) == run {
		r, err := shoal.ParseRunFile([]byte(checkpoint.OwnerOf(dir).RunFile))
		if err == nil && resume.LeavesCache(Saved(private), Saved(dir), r.Checkpoint.Every > 0) {
			return dir
		}
	}
	return private
}

// privateFolder returns where a peer that has joined a run saves it. root is Config.Cache.
func privateFolder(root, run string) (string, error) {
	name := "run-" + Name(run) // the id comes from another peer
	switch root {
	case "none":
		return "", errors.New("this peer has no cache, and no --checkpoint folder")
	case "":
		return userdir.Checkpoints.Path(name)
	}
	return filepath.Join(root, userdir.Checkpoints.Name, name), nil
}

var privateName = regexp.MustCompile(`^run-[0-9a-f]{32}$`)

// inCache returns a run's folder in the cache, and removes those of runs that were given up.
func (s *SpareCheckpoints) inCache(run string) (string, error) {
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
		if err == nil && e.IsDir() && privateName.MatchString(e.Name()) && e.Name() != own &&
			time.Since(info.ModTime()) > keepPrivate {
			removePrivate(filepath.Join(root, e.Name()))
		}
	}
	return LastSavedIn(s.cache, run), nil
}

// Current returns the folder that was handed out last, or "".
func (s *SpareCheckpoints) Current() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.made) == 0 {
		return ""
	}
	return s.made[len(s.made)-1]
}

// Visible is like Current, but never returns a folder in the cache.
func (s *SpareCheckpoints) Visible() string {
	if s.private {
		return ""
	}
	return s.Current()
}

// Tidy removes the folders that have no checkpoints, and those in the cache if the run has finished. Until then,
// another peer on this machine may be using them. given is the --checkpoint folder.
func (s *SpareCheckpoints) Tidy(given string, finished bool) {
	for _, dir := range append(s.made, given) {
		run := checkpoint.FirstID(dir)
		if own, err := privateFolder(s.cache, run); err == nil && run != "" && dir != "" && finished {
			if removePrivate(own); s.cache == "" { // in the user's own cache folder, this one may be the user's too
				durable.RemoveEmpty(filepath.Dir(own))
			}
		}
		if !s.private && dir != given {
			removeIfUnused(dir)
		}
	}
}

func removeIfUnused(dir string) {
	if list, err := shoal.Checkpoints(dir); err == nil && len(list) == 0 {
		Remove(dir)
	}
}

func removePrivate(dir string) {
	Remove(dir)
	durable.RemoveOwn(dir, func(name string) bool { return name == elsewhere })
}

var runFileName = regexp.MustCompile(`^run(-[0-9]+)?\.yaml$`)

// Remove deletes what Shoal has written to a folder of checkpoints. What can't be deleted only takes space.
func Remove(dir string) {
	if stored := []byte(checkpoint.OwnerOf(dir).RunFile); len(stored) > 0 {
		durable.RemoveOwn(dir, func(name string) bool {
			return runFileName.MatchString(name) && durable.Has(filepath.Join(dir, name), stored)
		})
	}
	checkpoint.Remove(dir)
}
