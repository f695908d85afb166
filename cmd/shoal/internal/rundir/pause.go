package rundir

import (
	"cmp"
	"fmt"
)

// PauseFolders holds the candidate folders for the checkpoint of a stopped run.
type PauseFolders struct {
	List []string // in order of preference
	new  []string // the folders in List that Find created
	err  error    // the first reason why a folder was rejected
}

// Find collects folders with enough space: the --checkpoint folder, if given, then a new one in each of the
// fallbackDirs.
func (p *PauseFolders) Find(given, run string, fits func(dir string) error) {
	if given != "" {
		if p.err = fits(given); p.err == nil {
			p.List = append(p.List, given)
		}
	}
	for _, place := range fallbackDirs() {
		dir, err := newFolderIn(place, CheckpointsName(run), fits)
		if err != nil {
			p.err = cmp.Or(p.err, err)
			continue
		}
		p.List, p.new = append(p.List, dir), append(p.new, dir)
	}
}

// None returns the notice for the case that no folder was found.
func (p *PauseFolders) None() string {
	return fmt.Sprintf("nothing can be saved now, so training continues: %v. Press Ctrl-C again to quit without saving",
		p.err)
}

// Tidy removes the new folders that got no checkpoint.
func (p *PauseFolders) Tidy() {
	for _, dir := range p.new {
		removeIfUnused(dir)
	}
}
