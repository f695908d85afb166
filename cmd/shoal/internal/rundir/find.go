package rundir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/resume"
	"shoal/internal/text"
	"shoal/runfile"
)

// Saved lists the checkpoints in dir. If it can't be read, there are none.
func Saved(dir string) resume.Listing {
	entries, _ := checkpoint.List(dir)
	return checkpoint.Summarize(entries)
}

// Newest returns the newest usable checkpoint in dir, or nil.
func Newest(dir string) *shoal.Checkpoint {
	list, _ := shoal.Checkpoints(dir)
	list = slices.DeleteFunc(list, func(c shoal.Checkpoint) bool { return c.Err != nil })
	if len(list) == 0 {
		return nil
	}
	return &list[len(list)-1]
}

// Stopped is a folder with checkpoints of a run. Dir is empty if there is none.
type Stopped struct {
	resume.Folder
	Dir     string
	RunFile string // as the checkpoints have it
	InUse   error  // not nil while a process is using the folder
}

// Find looks for the checkpoints of a run, in given unless that is empty. file is the run's file.
func Find(run *shoal.RunFile, file, given string) (best Stopped) {
	dirs := []string{given}
	if given == "" {
		dirs = likelyFolders(run, filepath.Dir(file))
	}
	for _, dir := range dirs {
		found, c := Stopped{Dir: dir, RunFile: checkpoint.OwnerOf(dir).RunFile}, Newest(dir)
		if c != nil {
			found.RunFile = c.RunFile
		}
		saved, err := runfile.Parse([]byte(found.RunFile))
		if c != nil {
			saved.Name = c.Name
		}
		if saved.Name != run.Name {
			continue
		}
		found.Listing, found.Same = Saved(dir), err == nil && slices.Equal(saved.Result(), run.Result())
		var was durable.Whereabouts
		if was, found.InUse = durable.LastLocked(dir); given == "" {
			found.Copy = isCopy(dir, was, run, file)
			found.Own = !found.Copy && namedByDefault(dir, run)
		}
		if found.Beats(best.Folder) {
			best = found
		}
	}
	return best
}

// isCopy reports whether dir is not where Shoal has written it. It may have moved along with the run's file.
func isCopy(dir string, was durable.Whereabouts, run *shoal.RunFile, file string) bool {
	if was.Name == "" { // earlier releases don't say
		return !namedByDefault(dir, run)
	}
	now := durable.WhereIs(dir)
	return now.Path != was.Path && (now.Name != was.Name || Absolute(filepath.Dir(dir)) != Absolute(filepath.Dir(file)))
}

// likelyFolders returns the folders of checkpoints here and in beside, and those that run would get by default.
func likelyFolders(run *shoal.RunFile, beside string) (dirs []string) {
	places := fallbackDirs()
	if beside != "." {
		places = append(places, beside)
	}
	for _, place := range places {
		entries, _ := os.ReadDir(cmp.Or(place, "."))
		for _, e := range entries {
			if place != "" && place != beside && !namedByDefault(e.Name(), run) {
				continue
			}
			dir := filepath.Join(place, e.Name())
			if _, err := os.Stat(filepath.Join(dir, "run.json")); err == nil { // a listing might take long
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// FindChosen looks in the current folder for a run file that begins with header, and whose run has a checkpoint. run is
// nil if there is none. given is the --checkpoint folder.
func FindChosen(header, given string) (path string, run *shoal.RunFile, best Stopped) {
	files, _ := filepath.Glob("*.yaml") // the pattern is valid
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || info.Size() > runfile.MaxBytes {
			continue
		}
		content, err := os.ReadFile(file)
		if err != nil || !bytes.HasPrefix(content, []byte(header)) {
			continue
		}
		if r, err := runfile.Parse(content); err == nil {
			if found := Find(&r, file, given); found.Same && found.Beats(best.Folder) {
				path, run, best = file, &r, found
			}
		}
	}
	return path, run, best
}

// Adopt returns a new folder of the run's own with the checkpoints of dir. That may be the user's backup, which going
// on in it would prune.
func Adopt(dir string, run *shoal.RunFile) (string, error) {
	own, err := newFolder(CheckpointsName(run.Name), func(own string) error {
		err := checkpoint.Copy(own, dir)
		if err != nil {
			Remove(own)
		}
		return err
	})
	if own == "" {
		return "", fmt.Errorf("copy the checkpoints in %s: %w; to go on in that folder, name it with --checkpoint", dir, err)
	}
	return own, nil
}

// CheckResume catches a mistyped --checkpoint folder. It fails if dir is missing but the run's checkpoints are in a
// folder with a similar name, or in one with the same name next to the run file. Otherwise a missing folder is fine,
// because a script may pass --resume even on its first start.
func CheckResume(dir, file string, run *shoal.RunFile) error {
	if _, err := os.Stat(dir); dir == "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	dir = Absolute(dir)
	name, parent := filepath.Base(dir), filepath.Dir(dir)
	likely := []string{filepath.Join(filepath.Dir(Absolute(file)), name)}
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		// Names that differ only in their digits belong to other runs.
		if e.IsDir() && text.Near(name, []string{e.Name()}, 2) != "" && withoutDigits(name) != withoutDigits(e.Name()) {
			likely = append(likely, filepath.Join(parent, e.Name()))
		}
	}
	for _, there := range likely {
		if c := Newest(there); c != nil && c.Name == run.Name {
			return fmt.Errorf(
				"--resume: there is no folder %s, but %s has checkpoints of this run up to step %d: "+
					"use that one, or create the missing folder to start over", dir, there, c.Step)
		}
	}
	return nil
}

func withoutDigits(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, s)
}
