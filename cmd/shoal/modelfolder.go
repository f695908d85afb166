package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/locate"
	"shoal/internal/pretrained"
	"shoal/internal/safetensors"
)

// noOut is the value of --out that discards the trained model.
const noOut = "none"

const outUsage = "`folder` for the trained model, in Hugging Face's format"

// fallbackDirs returns the places to try when the user named no folder: the current folder, the home folder and the
// temporary folder, in that order.
func fallbackDirs() []string {
	list := []string{""}
	if home, err := os.UserHomeDir(); err == nil {
		list = append(list, home)
	}
	return append(list, os.TempDir())
}

// newFolder creates a folder in the first of the fallbackDirs that fits accepts. If that is not the current folder, it
// also returns the reason as err.
func newFolder(name string, fits func(dir string) error) (dir string, err error) {
	for _, place := range fallbackDirs() {
		dir, failed := newFolderIn(place, name, fits)
		if failed == nil {
			return dir, err
		}
		if err == nil {
			err = failed
		}
	}
	return "", err
}

// newFolderIn creates a folder in place, and removes it again unless fits accepts it.
func newFolderIn(place, name string, fits func(dir string) error) (string, error) {
	dir, err := durable.NewFolder(filepath.Join(place, name))
	if err != nil {
		return "", err
	}
	if err := fits(dir); err != nil {
		os.Remove(dir)
		return "", err
	}
	return dir, nil
}

// spare finds another folder for a model that would otherwise be lost. See shoal.Config.SpareOut.
type spare struct {
	run  string   // the run's name
	heir string   // output folder of the peer that this one would replace; may be empty
	left []string // places not yet tried
	dir  string   // the folder returned last, or empty
}

// spareModel sets cfg.SpareOut, so that the run can fall back to other folders for the model.
func spareModel(cfg *shoal.Config, obs *observers, heir string) *spare {
	s := &spare{heir: heir, left: fallbackDirs()}
	obs.add(func(l *shoal.Live) { s.run = l.Status().Name })
	cfg.SpareOut = s.next
	return s
}

func (s *spare) next(why error) (dir string, err error) {
	if s.heir != "" && why == nil {
		s.dir = s.heir
		return s.dir, os.MkdirAll(s.dir, 0o777)
	}
	err = errNoOtherFolder
	for len(s.left) > 0 {
		place := s.left[0]
		s.left = s.left[1:]
		if s.dir, err = durable.NewFolder(filepath.Join(place, folderName(s.run))); err == nil {
			return s.dir, nil
		}
	}
	s.dir = ""
	return "", err
}

// keepModel chooses the model's folder on the peer that starts a run. Without --out, it creates a folder named after
// the run. If that fails, it warns through notice and the run continues without a folder.
func keepModel(out string, run *shoal.RunFile, notice func(string)) (dir string, undo func()) {
	undo = func() {}
	switch out {
	case noOut:
		return "", undo
	case "":
	default:
		return out, undo
	}
	removeUnfinished(folderName(run.Name))
	dir, err := newFolder(folderName(run.Name), func(dir string) error { return shoal.CheckOut(*run, dir) })
	if dir == "" {
		notice(fmt.Sprintf("the trained model won't be kept, since there is no place for it: %v. "+
			"To keep it, make room before the end, or start again with a folder, as in --out /mnt/model", err))
		return "", undo
	}
	if err != nil {
		notice(fmt.Sprintf("the trained model will be in %s, since it can't be saved here: %v", dir, err))
	}
	return dir, func() { os.Remove(dir) } // removes only an empty folder
}

// removeUnfinished removes the model folders of that name which hold only what a killed peer had begun to write.
func removeUnfinished(name string) {
	for i, dir := 2, name; ; i, dir = i+1, fmt.Sprintf("%s-%d", name, i) {
		files, err := os.ReadDir(dir)
		if err != nil {
			return
		}
		if len(files) == 1 { // an empty folder may be that of a run which waits for its peers
			weights, _, _ := strings.Cut(files[0].Name(), ".part")
			safetensors.RemoveStale(filepath.Join(dir, weights))
			os.Remove(dir)
		}
	}
}

// folderName turns a run's name into a folder name that needs no quoting.
func folderName(run string) string {
	name := strings.Map(func(r rune) rune {
		if r < 0x80 && (!strings.ContainsRune(plain, r) || strings.ContainsRune("/:=,+@%", r)) {
			return '-'
		}
		return r
	}, run)
	if name = strings.Trim(name, "-."); name == "" {
		return "model"
	}
	return name
}

// resultIn returns the model that a run has written to dir. An adapter comes with its base, if this machine has it.
func resultIn(dir string, cfg *shoal.Config) modelPaths {
	if !pretrained.IsAdapter(os.DirFS(dir)) {
		return modelPaths{dir: dir}
	}
	if cfg.RunFile != nil {
		return modelPaths{dir: cfg.RunFile.Model.From, adapter: dir}
	}
	return modelPaths{dir: cfg.From, adapter: dir}
}

// words returns the arguments that name the model in a command. An adapter finds a base that is in a cache.
func (p modelPaths) words() []string {
	switch {
	case p.adapter == "":
		return []string{p.dir}
	case p.dir == "" || locate.Name(p.dir) != p.dir:
		return []string{p.adapter}
	}
	return []string{p.dir, "--adapter", p.adapter}
}

// printModel prints the model's folder, a command to try it, and those that get it into ollama. data is the --data
// value for trying it, or empty.
func printModel(w io.Writer, paths modelPaths, data string) {
	defer printOllama(w, paths)
	dir := paths.dir
	if paths.adapter != "" {
		fmt.Fprintf(w, "adapter     %s\ntry it      %s\n", paths.adapter,
			commandLine(append([]string{invoked(), "chat"}, paths.words()...)...))
		return
	}
	t, err := shoal.OpenTrained(dir)
	if err != nil {
		return // Run has already reported the problem
	}
	defer t.Close()
	fmt.Fprintf(w, "model       %s\n", dir)
	if t.Continues() {
		command := "sample"
		if chats, _ := t.Chats(); chats {
			command = "chat"
		}
		fmt.Fprintf(w, "try it      %s\n", commandLine(invoked(), command, dir))
		return
	}
	words := []string{invoked(), "eval", dir}
	if data != "" {
		words = append(words, "--data", data)
	}
	fmt.Fprintf(w, "try it      %s\n", commandLine(words...))
}

// dataFlag returns the --data value that names the run's data files, or "".
func dataFlag(cfg *shoal.Config) string {
	if cfg.RunFile != nil && cfg.RunFile.Data.Path != "" {
		return cfg.RunFile.Data.Source + ":" + cfg.RunFile.Data.Path
	}
	return cfg.Files
}
