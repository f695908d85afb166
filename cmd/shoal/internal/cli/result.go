package cli

import (
	"fmt"
	"io"
	"os"

	"shoal"
	"shoal/internal/locate"
	"shoal/internal/pretrained"
)

const outUsage = "`folder` for the trained model, in Hugging Face's format"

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
			commandLine(append([]string{Invoked(), "chat"}, paths.words()...)...))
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
		fmt.Fprintf(w, "try it      %s\n", commandLine(Invoked(), command, dir))
		return
	}
	words := []string{Invoked(), "eval", dir}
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
