//go:build unix

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/pretrained"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// downloaded returns a copy of a tiny Hugging Face model, with the tokenizer if it is a language model.
func downloaded(t *testing.T, name string) string {
	t.Helper()
	dir, parts := filepath.Join(t.TempDir(), name), []string{name, "tokenizer"}
	if name == "vit" {
		parts = parts[:1]
	}
	for _, part := range parts {
		if err := os.CopyFS(dir, os.DirFS(filepath.Join("../../../testdata/hf", part))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// chatLine returns one JSONL line: a chat whose system prompt is "Go.". The turns are not escaped.
func chatLine(turns ...string) string {
	line := `{"messages": [{"role": "system", "content": "Go."}`
	for i, turn := range turns {
		line += fmt.Sprintf(`, {"role": %q, "content": "%s"}`, []string{"user", "assistant"}[i%2], turn)
	}
	return line + "]}\n"
}

// tuningRun returns a run that starts from a folder. data is as for --data.
func tuningRun(t *testing.T, from, data string, steps int, lr float64) *runfile.Run {
	t.Helper()
	m, err := pretrained.Architecture(os.DirFS(from))
	if err != nil {
		t.Fatal(err)
	}
	if m.From = from; m.Language() {
		m.Context = 128
	}
	r := runfile.Default()
	source, path := runfile.CutSource(data)
	r.Model = m
	r.SetSource(source)
	r.Data.Path = path
	r.Train.Steps, r.Train.LR, r.Train.Warmup, r.Train.Batch, r.Train.Microbatch = steps, lr, 0, 2, 2
	return &r
}

func savingPeer(t *testing.T, r *runfile.Run) shoal.Config {
	return shoal.Config{RunFile: r, Out: t.TempDir(), Cache: t.TempDir(), Cores: 1, Listen: []string{"127.0.0.1:0"}}
}

func chatWith(t *testing.T, input string, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = cli.Run(t.Context(), append([]string{"chat"}, args...), strings.NewReader(input), &out, &errs)
	return code, out.String(), errs.String()
}

// Two peers fine-tune a base model on a chat. Each saves a folder that matches the exported checkpoint and works with
// `chat`.
func TestTunedFolder(t *testing.T) {
	tier.NeedFull(t)
	parent := downloaded(t, "llama")
	saveAs(t, parent, "tokenizer_config.json", `{"eos_token": "<|endoftext|>"}`)
	data := "chat:" + saveAs(t, t.TempDir(), "chats.jsonl", strings.Repeat(chatLine("hi", `\u001böl`, "hi", "two"), 20))
	first, second := savingPeer(t, tuningRun(t, parent, data, 100, 1e-2)), savingPeer(t, nil)
	first.Peers, first.Checkpoint, first.RunFile.Checkpoint.Every = 2, t.TempDir(), 100
	second.Checkpoint = first.Checkpoint
	first.RunFile.Train.Frozen = "*.0.mlp.up_proj.weight" // frozen tensors are hashed separately
	joined := make(chan error, 1)
	first.OnLink = func(link string) {
		second.Link = link
		go func() { _, err := shoal.Run(t.Context(), second); joined <- err }()
	}
	rep, err := shoal.Run(t.Context(), first)
	if err == nil {
		err = <-joined
	}
	if err != nil {
		t.Fatal(err)
	}
	dir, exported := first.Out, t.TempDir()
	shoalOut(t, "checkpoint", "export", first.Checkpoint, "--out", exported)
	files := folderContents(t, dir)
	if !maps.Equal(files, folderContents(t, second.Out)) || !maps.Equal(files, folderContents(t, exported)) {
		t.Error("the copies of the model differ")
	}
	if c := files["config.json"]; !strings.Contains(c, rep.Parent.Hash) || strings.Contains(c, parent) {
		t.Errorf("config.json lacks the parent's hash or reveals its path: %s", c)
	}
	want := fmt.Sprintf("loss %.4f", rep.Eval.Loss)
	if got := shoalOut(t, "eval", dir, "--data", data); !strings.Contains(got, want) {
		t.Errorf("eval printed %q, want %q", got, want)
	}
	for _, c := range []struct{ input, flag, want string }{
		{"ignored", "--prompt=hi", "öl\n"},
		{"hi\n\nhi\n/clear\nhi\n/exit\nhi", "--top-k=0", "öl\ntwo\nöl\n"},
		{string(inPowerShell("hi\nhi")), "--no-history", "öl\nöl\n"},
	} {
		if code, out, errs := chatWith(t, c.input, dir, c.flag); code != exitOK || out != c.want || errs != "" {
			t.Errorf("%q %s: exit code %d, %q, %q; want %q", c.input, c.flag, code, out, errs, c.want)
		}
	}
	promptSize := func(flags ...string) string { // the error for a long prompt counts its tokens
		_, _, errs := chatWith(t, strings.Repeat("#", 300), append(flags, dir)...)
		return errs
	}
	if got := promptSize(); got != promptSize("--system=Go.") || got == promptSize("--system=") {
		t.Errorf("the default is not the system text of the training chats: %s", got)
	}
	for _, args := range [][]string{
		{"checkpoint", "export", first.Checkpoint, "--out", parent},
		{"up", writeRun(t, tuningRun(t, dir, data, 1, 1e-2)), "--listen", "127.0.0.1:0", "--out", dir},
	} {
		if code, _, errs := command(t, args...); code != exitWrongInput || !strings.Contains(errs, "the run starts from") {
			t.Errorf("%q: exit code %d, %q", args, code, errs)
		}
	}
}

func TestDownloadedFolders(t *testing.T) {
	instruct, base := downloaded(t, "qwen3"), downloaded(t, "gpt2")
	saveAs(t, base, "tokenizer_config.json", "{}")
	for _, c := range []struct {
		input string
		args  []string
		code  int
		want  string
	}{
		{"hi", []string{instruct}, exitOK, "cut off by --tokens 3"},
		{strings.Repeat(strings.Repeat("#", 150)+"\n", 2), []string{instruct}, exitOK, "its 2 oldest messages"},
		{strings.Repeat("#", 300), []string{instruct}, exitWrongInput, "takes at most 256"},
		{"<|im_end|>", []string{instruct}, exitWrongInput, "control token"},
		{"", []string{instruct, "--top-p=2"}, exitWrongInput, "--top-p: "},
		{"", []string{base, "--system=Go."}, exitWrongInput, "no chat template"},
		{"", []string{downloaded(t, "vit")}, exitWrongInput, "only a language model"},
		{"", []string{"owner/model"}, exitWrongInput, "owner/model: there is no such folder"},
	} {
		code, _, errs := chatWith(t, c.input, slices.Concat(c.args, []string{"--tokens=3"})...)
		if code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("%q: exit code %d, %q; want %q", c.args, code, errs, c.want)
		}
	}
	for _, dir := range []string{base, filepath.Join(release1, "gpt-model")} {
		var want strings.Builder
		io.WriteString(cli.Printable(&want),
			shoalOut(t, "sample", dir, "--prompt=The ", "--tokens=9", "--temperature=0"))
		if _, out, errs := chatWith(t, "The \n", dir, "--tokens=9"); out != want.String() || len(out) <= len("The \n") {
			t.Errorf("%s continues with %q, %q; want %q", dir, out, errs, &want)
		}
	}
	data := "chat:" + saveAs(t, t.TempDir(), "chats.jsonl", strings.Repeat(chatLine("hi", "#"), 3))
	if out := shoalOut(t, "eval", instruct, "--data", data); !strings.Contains(out, " of 6 held-out labels") {
		t.Errorf("eval printed %q", out)
	}
}
