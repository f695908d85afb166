package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"shoal/runfile"
)

// A data path in a run file is relative to the file's folder.
func TestPathOfARunFile(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"data: {source: mnist, path: a/b}":  filepath.Join(dir, "a", "b"),
		"data: {source: mnist, path: /a/b}": "/a/b",
		"data: {source: mnist}":             "",
	} {
		path := filepath.Join(dir, "run.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := new(app).runFile(path, new(overrides))
		if err != nil || r.Data.Path != want {
			t.Errorf("%s: path is %q, %v, want %q", text, r.Data.Path, err, want)
		}
	}
	r, err := (&app{stdin: strings.NewReader("data: {source: mnist, path: a/b}")}).runFile("-", new(overrides))
	if err != nil || r.Data.Path != "a/b" {
		t.Errorf("from stdin: path is %q, %v", r.Data.Path, err)
	}
}

func TestNameForData(t *testing.T) {
	for path, want := range map[string]string{"a/My corpus (2).txt": "My-corpus--2", "/b": "b", "wiki.en.txt": "wiki-en",
		"Mein Tagebuch über Köln.txt": "Mein-Tagebuch-uber-Koln", "Ko\u0308ln.txt": "Koln", "Дневник.txt": "Dnevnik",
		"Ημερολόγιο.txt": "Imerologio", "Łódź.txt": "Lodz",
		"港口 2.txt": "2", "港口.txt": "text"} {
		if got := nameFor(&runfile.Data{Source: "text", Path: path}); got != want {
			t.Errorf("a run on %s is named %q, want %q", path, got, want)
		}
	}
}

func TestChatsAreGuessedForAPretrainedModel(t *testing.T) {
	for file, want := range map[string]string{"model: {from: smol}": "chat", "{}": ""} {
		d := runfile.Read([]byte(file))
		o := overrides{cmd: new(cobra.Command), data: &[]string{"../../../../examples/log.jsonl"}}
		if err := o.setData(d); errors.Is(err, errRecords) != (want == "") || d.Data().Source != want {
			t.Errorf("%s: got %q and %v, want %q", file, d.Data().Source, err, want)
		}
	}
}
