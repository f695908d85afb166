package resume

import "cmp"

// A Folder has checkpoints of a run with the name that was looked for.
type Folder struct {
	Listing
	Same bool // the run has the same settings too
	Own  bool // Shoal has made and named the folder
	Copy bool // the user has copied or renamed it, perhaps as a backup
}

// Step returns the step that the run would go on from: the newest that has a manifest, or else that of a part.
func (f Folder) Step() int {
	return cmp.Or(f.newest(func(c Checkpoint) bool { return c.State != "" }), f.Last())
}

// Beats reports whether a run that was given no folder should take f rather than best, which may be the zero Folder.
func (f Folder) Beats(best Folder) bool {
	switch {
	case f.Step() == 0 && !(f.Same && f.Own): // even an empty one of its own leads a killed starter back to its peers
		return false
	case f.Same != best.Same:
		return f.Same
	case f.Step() != best.Step():
		return f.Step() > best.Step()
	}
	return f.Own && !best.Own || !f.Copy && best.Copy
}

// LeavesCache reports whether a joining peer should use a folder in which this machine has also saved the run, instead
// of the one in its cache. It keeps only one checkpoint, so it stays away from those that the run file has asked for.
func LeavesCache(cache, other Listing, asked bool) bool {
	// A stop may cut the clock's checkpoint short, and then save that same step in the other folder.
	return !asked && cmp.Or(other.Last()-cache.Last(), other.Whole()-cache.Whole()) > 0
}
