package rundir

import (
	"fmt"
	"os"
	"path/filepath"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/safetensors"
)

// NoOut is the value of --out that discards the trained model.
const NoOut = "none"

// SpareModel finds another folder for a model that would otherwise be lost. See shoal.Config.SpareOut.
type SpareModel struct {
	live func() *shoal.Live
	heir string   // output folder of the peer that this one would replace; may be empty
	left []string // places not yet tried
	Dir  string   // the folder returned last, or empty
}

// NewSpareModel sets cfg.SpareOut, so that the run can fall back to other folders for the model.
func NewSpareModel(cfg *shoal.Config, live func() *shoal.Live, heir string) *SpareModel {
	s := &SpareModel{live: live, heir: heir, left: fallbackDirs()}
	cfg.SpareOut = s.next
	return s
}

func (s *SpareModel) next(why error) (dir string, err error) {
	if s.heir != "" && why == nil {
		s.Dir = s.heir
		return s.Dir, os.MkdirAll(s.Dir, 0o777)
	}
	err = errNoOtherFolder
	for len(s.left) > 0 {
		place := s.left[0]
		s.left = s.left[1:]
		if s.Dir, err = durable.NewFolder(filepath.Join(place, Name(s.live().Status().Name))); err == nil {
			return s.Dir, nil
		}
	}
	s.Dir = ""
	return "", err
}

// KeepModel chooses the model's folder on the peer that starts a run. Without --out, it creates a folder named after
// the run. If that fails, it warns through notice and the run continues without a folder.
func KeepModel(out string, run *shoal.RunFile, notice func(string)) (dir string, undo func()) {
	undo = func() {}
	switch out {
	case NoOut:
		return "", undo
	case "":
	default:
		return out, undo
	}
	removeUnfinished(Name(run.Name))
	dir, err := newFolder(Name(run.Name), func(dir string) error { return shoal.CheckOut(*run, dir) })
	if dir == "" {
		notice(fmt.Sprintf("the trained model won't be kept, since there is no place for it: %v. "+
			"To keep it, make room before the end, or start again with a folder, as in --out /mnt/model", err))
		return "", undo
	}
	if err != nil {
		notice(fmt.Sprintf("the trained model will be in %s, since it can't be saved here: %v", dir, err))
	}
	return dir, func() { durable.RemoveEmpty(dir) }
}

// removeUnfinished removes the model folders of that name which hold only what a killed peer had begun to write.
func removeUnfinished(name string) {
	for i, dir := 2, name; ; i, dir = i+1, fmt.Sprintf("%s-%d", name, i) {
		files, err := os.ReadDir(dir)
		if err != nil {
			return
		}
		if len(files) != 1 { // an empty folder may be that of a run which waits for its peers
			continue
		}
		if weights, ok := durable.Unfinished(files[0].Name()); ok {
			safetensors.RemoveStale(filepath.Join(dir, weights))
			durable.RemoveEmpty(dir)
		}
	}
}
