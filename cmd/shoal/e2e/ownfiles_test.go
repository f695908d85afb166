//go:build unix

package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// belongings are what a user has put into Shoal's folders: by path, a description that must stay the same.
type belongings map[string]string

func describe(path string) string {
	info, err := os.Lstat(path)
	if err != nil {
		return "gone"
	}
	content, _ := os.ReadFile(path)
	return fmt.Sprintf("%v %q", info.Mode().Type(), content)
}

// put creates a file or, if the path ends with a slash, a folder. It and its folder look a year old.
func (b belongings) put(t *testing.T, path string) {
	dir, name := filepath.Split(path)
	err, old := os.MkdirAll(dir, 0o700), time.Now().AddDate(-1, 0, 0)
	if name != "" {
		saveAs(t, dir, name, "mine")
	}
	if err := errors.Join(err, os.Chtimes(path, old, old), os.Chtimes(dir, old, old)); err != nil {
		t.Fatal(err)
	}
	b[filepath.Clean(path)] = describe(path)
}

func (b belongings) link(t *testing.T, path, to string) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Symlink(to, path)); err != nil {
		t.Fatal(err)
	}
	b[path] = describe(path)
}

// scatter puts files, folders and a link into every folder below the roots that has none yet. Their names resemble
// Shoal's.
func (b belongings) scatter(t *testing.T, roots ...string) {
	var dirs []string
	for _, root := range roots {
		filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && b[path] == "" && b[path+"/notes.txt"] == "" {
				dirs = append(dirs, path)
			}
			return nil
		})
	}
	for _, dir := range dirs {
		b.link(t, dir+"/history.mine.safetensors", ".")
		for _, name := range []string{"empty/", "run-1/", "run-1/links.json", "run-1/lock", "notes.txt", "film.mp4.part",
			"model.safetensors.partial"} {
			b.put(t, dir+"/"+name)
		}
	}
}

func (b belongings) check(t *testing.T, after string) {
	t.Helper()
	for path, want := range b {
		if got := describe(path); got != want {
			t.Errorf("after %s, %s is %.60s, want %.60s", after, path, got, want)
			delete(b, path)
		}
	}
}

// does runs a command to its end, and returns what it prints.
func (l laptop) does(t *testing.T, args ...string) string {
	t.Helper()
	p := l.begin(t, exec.Command(self(t), args...))
	if code := p.end(t, patient); code != exitOK {
		t.Fatalf("%q: exit code %d, %s", args, code, p.stderr)
	}
	return strings.Join(p.said(), "\n") + p.stderr.String()
}

// An owner, a friend and a lender keep things in every folder that Shoal makes, through a run's whole life.
func TestUsersFilesStay(t *testing.T) {
	parallel(t)
	owner, friend, lender, theirs := newLaptop(t), newLaptop(t), newLaptop(t), belongings{}
	after := func(what string) {
		t.Helper()
		theirs.check(t, what)
		theirs.scatter(t, owner.dir, friend.dir, lender.dir)
	}
	chats := t.TempDir()
	saveAs(t, chats, "a.jsonl", strings.Repeat(chatLine("hi", "Ahoy there."), 20))
	theirs.link(t, owner.dir+"/chats", chats) // the model's folder would have this name
	theirs.link(t, friend.dir+"/.cache/shoal", t.TempDir())
	abandoned := "/big/checkpoints/run-" + strings.Repeat("0", 32)
	theirs.put(t, friend.dir+abandoned+"/run.json")
	saveAs(t, friend.dir+abandoned, "elsewhere", "/")
	team := strings.Fields(owner.does(t, "invite", "--team", "--listen=127.0.0.1:0"))[0]
	after("invite")

	train := []string{"train", "chats", "--from", downloaded(t, "llama"), "--lora", "--steps=40", "--team", "--peers=3",
		"--cache=big", "--report=report", "--tensorboard=board"}
	lend := lender.begin(t, exec.Command(self(t), "lend", team, "--cache=big", "--listen=127.0.0.1:0"))
	all := withFriends(t, []laptop{owner, friend}, owner.start(t, append(train, slowly)...), "--cache=big", slowly)
	all[0].line(t, "step 1/")
	all[0].cmd.Process.Signal(os.Interrupt)
	for _, p := range all {
		p.line(t, "saved ")
		p.end(t, patient)
	}
	after("the pause")
	theirs.put(t, owner.dir+"/chats-checkpoint/parent/chat_template.jinja")
	owner.does(t, "checkpoint", "export", "chats-checkpoint", "--out", "chats-checkpoint/early")
	has(t, readText(t, owner.dir+"/chats-checkpoint/early/chat_template.jinja"), "<|im_start|>")
	owner.begin(t, exec.Command(self(t), "merge", "chats-checkpoint", "--out=x")).refused(t, "shoal checkpoint export")
	after("checkpoint export")

	train = append(train, "--out=chats-checkpoint/final")
	again := owner.start(t, train...)
	again.says(t, "to start afresh, move the step-* folders out of chats-checkpoint")
	all = withFriends(t, []laptop{owner, friend}, again, "--cache=big")
	all[0].line(t, "resuming from the checkpoint of step ")
	ends(t, strings.Fields(all[0].line(t, "state hash"))[2], all[1])
	all[0].end(t, patient)
	lend.says(t, "has finished")
	after("the end")
	for _, model := range []string{"early", "final"} {
		owner.does(t, "merge", "chats-checkpoint/"+model, "--out", "whole")
		owner.does(t, "export", "whole", "--gguf")
		after("merge and export")
	}
	for _, l := range []laptop{owner, friend, lender} {
		l.does(t, "cache", "clear")
		l.does(t, "cache", "clear", "--cache=big")
		filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
			if theirs[path] == "" && regexp.MustCompile(`/(unit-.*|run\.(json|yaml)|links\.json|elsewhere)$`).MatchString(path) {
				t.Errorf("Shoal's own %s is left", path)
			}
			return err
		})
	}
	theirs.check(t, "cache clear")
}

// A run prefers its own folder to a copy, and never prunes the copy.
func TestCopyOfCheckpointsStays(t *testing.T) {
	parallel(t)
	mine, theirs := newLaptop(t), belongings{}
	saveAs(t, mine.dir, "a.jsonl", strings.Repeat(chatLine("hi", "Ahoy there."), 20))
	train := []string{"train", "a.jsonl", "--from", downloaded(t, "llama"), "--lora", "--steps=40"}
	p := mine.start(t, append(train, slowly)...)
	p.line(t, "step 1/")
	p.cmd.Process.Signal(os.Interrupt)
	p.end(t, patient)
	for _, name := range []string{"a-backup", "a-checkpoint-2"} {
		if err := os.CopyFS(mine.dir+"/"+name, os.DirFS(mine.dir+"/a-checkpoint")); err != nil {
			t.Fatal(err)
		}
		for _, path := range append(mine.find(name+"/*"), mine.find(name+"/*/*")...) {
			theirs[path] = describe(path)
		}
	}
	const copied = "copied      a-backup to a-checkpoint"
	for i, args := range [][]string{train, train, {"up", "a.yaml", "--resume"}} {
		p = mine.start(t, args...)
		p.says(t, []string{"delete a-checkpoint", copied, copied}[i])
		has(t, p.line(t, "resuming from the checkpoint")+"\n", " in a-checkpoint\n")
		if code := p.end(t, patient); code != exitOK {
			t.Errorf("exit code %d: %s", code, p.stderr)
		}
		theirs.check(t, args[0])
	}
}

func TestAnotherModelIsKept(t *testing.T) {
	base := downloaded(t, "llama")
	one, two := writeRun(t, adapterRun(t, base, "fp32", 1)), writeRun(t, adapterRun(t, base, "fp32", 2))
	t.Chdir(t.TempDir())
	trainInto(t, "out", one)
	if out := trainInto(t, "out", one); strings.Contains(out, ".bak") {
		t.Errorf("the same model is kept twice:\n%s", out)
	}
	shoalOut(t, "export", "out", "--gguf")
	first, exported := folderContents(t, "out"), readText(t, "out-gguf/model.gguf")
	has(t, trainInto(t, "out/", two), "had another model, which is now in out.bak\n")
	shoalOut(t, "export", "out", "--gguf")
	if !maps.Equal(folderContents(t, "out.bak"), first) || readText(t, "out-gguf/model.gguf.bak") != exported {
		t.Error("the first model has changed")
	}
	t.Chdir("out")
	os.Remove("chat_template.jinja")
	belongings{}.link(t, "chat_template.jinja", saveAs(t, ".", "my.jinja", "edited"))
	has(t, trainInto(t, ".", two), "which is now in earlier\n")
	has(t, readText(t, "earlier/chat_template.jinja"), "edited")
}

// Where Shoal needs the name of a user's file, that file is renamed or the run is refused.
func TestNamesThatShoalNeeds(t *testing.T) {
	run := writeRun(t, adapterRun(t, downloaded(t, "llama"), "fp32", 1))
	t.Chdir(t.TempDir())
	theirs := belongings{}
	for _, name := range []string{"report.html", "report.json", "loss.svg", "parent/config.json", "lock"} {
		theirs.put(t, "./"+name)
	}
	theirs.link(t, "tokenizer.json", "nowhere")
	up := append([]string{"up", run, "--out=.", "--report=.", "--checkpoint=."}, onLoopback...)
	_, _, refusal := command(t, up...)
	has(t, refusal, "lock isn't Shoal's")
	theirs.check(t, "the refusal")
	os.Remove("lock")
	delete(theirs, "lock")
	out := shoalOut(t, up...)
	for path, want := range theirs {
		has(t, out, "renamed "+path+" to ")
		has(t, describe(path+".bak"), want)
	}
	if out := shoalOut(t, up...); strings.Contains(out, "renamed") {
		t.Errorf("Shoal doesn't know its own files:\n%s", out)
	}
}
