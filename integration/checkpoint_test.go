package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// savingPeers returns n peers of the small run that save a checkpoint in dir every 10 steps.
func savingPeers(n int, dir string, change func(i int, c *shoal.Config)) []shoal.Config {
	return peers(n, func(i int, c *shoal.Config) {
		c.Checkpoint = dir
		if i == 0 {
			c.RunFile.Checkpoint.Every = 10
		}
		if change != nil {
			change(i, c)
		}
	})
}

// interrupted runs cfgs until every peer has committed the given step, and then cancels them all.
func interrupted(t testing.TB, step int, cfgs []shoal.Config) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var there atomic.Int32
	for i := range cfgs {
		gone := make(chan struct{}) // closed once this peer stops waiting for the handover
		cfgs[i].OnNotice = func(text string) {
			if strings.HasPrefix(text, "left the run") {
				close(gone)
			}
		}
		cfgs[i].Progress = func(p shoal.Progress) {
			if p.Step != step {
				return
			}
			if int(there.Add(1)) == len(cfgs) {
				cancel()
			}
			if len(cfgs) > 1 { // a lone peer has no handover
				<-gone
			}
		}
	}
	_, errs := runAll(ctx, cancel, cfgs)
	for i, err := range errs {
		if err == nil {
			t.Errorf("peer %d: the run was not interrupted", i)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// fails runs one peer and returns its error, which must contain all of parts.
func fails(t *testing.T, c shoal.Config, parts ...string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.Listen = loopback
	_, err := shoal.Run(ctx, c)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%v, want an error with %q", err, part)
		}
	}
	return err
}

func copyFolder(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

func foldersIn(t *testing.T, dir string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, "step-*"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range list {
		list[i] = filepath.Base(list[i])
	}
	return list
}

// Four peers stop after step 17. One, three or seven peers resume from step 10, in one case with different shares and
// another strategy. Four peers also resume the run of a single peer. All must match the losses and hash of an
// uninterrupted run.
func TestResumeAtAnySize(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	four, one := t.TempDir(), t.TempDir()
	interrupted(t, 17, savingPeers(4, four, nil))
	interrupted(t, 27, savingPeers(1, one, nil))
	for _, c := range []struct {
		dir    string
		n      int
		step   int
		change func(i int, c *shoal.Config)
	}{
		{four, 1, 10, nil},
		{four, 3, 10, func(i int, c *shoal.Config) {
			c.Memory <<= i
			if i == 0 {
				c.RunFile.Mesh.Strategy, c.RunFile.Mesh.Wrap, c.RunFile.Wire.Packing = "zero2", "layers:2", "off"
			}
		}},
		{four, 7, 10, nil},
		{one, 4, 20, nil},
	} {
		t.Run(fmt.Sprintf("%d peers from step %d", c.n, c.step), func(t *testing.T) {
			dir := copyFolder(t, c.dir)
			var said notices
			reports := runTogether(t, savingPeers(c.n, dir, func(i int, cfg *shoal.Config) {
				if c.change != nil {
					c.change(i, cfg)
				}
				if i == 0 {
					cfg.Resume, cfg.OnNotice = true, said.add
				}
			})...)
			for _, got := range reports {
				sameRun(t, want, got)
				if got.ResumedStep != c.step || got.Steps != 30 || !maps.Equal(got.StepHashes, want.StepHashes) {
					t.Errorf("resumed at step %d of %d with hashes %v, want step %d of 30 and %v",
						got.ResumedStep, got.Steps, got.StepHashes, c.step, want.StepHashes)
				}
			}
			if said.count(fmt.Sprintf("resuming from the checkpoint of step %d", c.step)) != 1 || len(said.lines) != 1 {
				t.Errorf("said %q", said.lines)
			}
			checkComplete(t, dir, 20, 30)
		})
	}

	// Resuming from the last step leaves only the evaluation.
	done := copyFolder(t, one)
	runTogether(t, savingPeers(1, done, func(_ int, c *shoal.Config) { c.Resume = true })...)
	got := runTogether(t, savingPeers(2, done, func(i int, c *shoal.Config) { c.Resume = i == 0 })...)[0]
	if sameRun(t, want, got); got.ResumedStep != 30 {
		t.Errorf("resumed at step %d, want 30", got.ResumedStep)
	}
}

func TestResumeWithoutACheckpoint(t *testing.T) {
	tier.NeedFull(t)
	var said notices
	want := runTogether(t, peers(1, nil)...)[0]
	got := runTogether(t, savingPeers(2, filepath.Join(t.TempDir(), "new"), func(i int, c *shoal.Config) {
		if i == 0 {
			c.Resume, c.OnNotice = true, said.add
		}
	})...)[0]
	sameRun(t, want, got)
	if said.count("the run starts from scratch") != 1 || got.ResumedStep != 0 {
		t.Errorf("said %q, resumed step %d", said.lines, got.ResumedStep)
	}
}

// A run never resumes from another run's checkpoints, and never overwrites existing ones, even its own.
func TestWhoseCheckpoints(t *testing.T) {
	dir := t.TempDir()
	interrupted(t, 12, savingPeers(1, dir, nil))
	before, err := shoal.Checkpoints(dir)
	if err != nil || len(before) != 1 || before[0].Step != 10 || before[0].Name != "digits" {
		t.Fatalf("%+v, %v", before, err)
	}
	config := func(change func(c *shoal.Config)) shoal.Config {
		return savingPeers(1, dir, func(_ int, c *shoal.Config) { change(c) })[0]
	}
	fails(t, config(func(c *shoal.Config) {}), dir, "up to step 10", "Config.Resume")
	for _, resume := range []bool{false, true} {
		fails(t, config(func(c *shoal.Config) { c.RunFile.Train.LR, c.Resume = 1e-3, resume }),
			"another run", "train.lr: 0.002")
	}
	fails(t, config(func(c *shoal.Config) { c.Checkpoint = "" }), "checkpoint: ", "every 10 steps")
	fails(t, config(func(c *shoal.Config) { c.Checkpoint, c.Resume = "", true }), "resume: give the folder")
	var wrong *shoal.ConfigError
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err = fails(t, config(func(c *shoal.Config) { c.Checkpoint = filepath.Join(file, "x") }), file)
	if !errors.As(err, &wrong) || wrong.Field != "checkpoint" {
		t.Errorf("%v is not about the folder", err)
	}
	after, err := shoal.Checkpoints(dir)
	if err != nil || len(after) != 1 || after[0].Verify(t.Context()) != nil {
		t.Errorf("%+v is left, %v", after, err)
	}
	// A run can also resume without saving further checkpoints.
	got := runTogether(t, savingPeers(1, dir, func(_ int, c *shoal.Config) {
		c.RunFile.Checkpoint.Every, c.Resume = 0, true
	})...)[0]
	if got.ResumedStep != 10 {
		t.Errorf("resumed at step %d", got.ResumedStep)
	}
}

// If the text was edited after the checkpoint, the error says so. The run resumes once the text is restored.
func TestCheckpointsOfAnEditedText(t *testing.T) {
	dir, files := t.TempDir(), tasktest.WriteFiles(t, "text")
	_, path, _ := strings.Cut(files, ":")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	config := func() shoal.Config {
		run := tasktest.OnFiles("text")
		run.Train.Steps, run.Checkpoint.Every = 20, 10
		return shoal.Config{RunFile: run, Files: files, Checkpoint: dir, Resume: true, Memory: 1 << 30, Cores: 1}
	}
	interrupted(t, 12, []shoal.Config{config()})
	for change, want := range map[string]string{
		string(text) + "One more line.\n": "this run's checkpoints from before file changed " +
			"(2,000 bytes then, 2,015 now): restore the old data to resume from them, or give another folder",
		strings.ToUpper(string(text)): "from before file changed (same size, different contents): restore",
	} {
		if err := os.WriteFile(path, []byte(change), 0o600); err != nil {
			t.Fatal(err)
		}
		fails(t, config(), want)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := runTogether(t, config())[0]; got.ResumedStep != 10 {
		t.Errorf("resumed at step %d", got.ResumedStep)
	}
}

// A peer that joins a run with checkpoints must name a folder, which must not hold another run's checkpoints.
func TestJoinerOfCheckpoints(t *testing.T) {
	tier.NeedFull(t)
	dir := t.TempDir()
	interrupted(t, 12, savingPeers(2, dir, nil))
	ctx, cancel := context.WithCancel(t.Context())
	first := savingPeers(1, dir, nil)[0]
	link := make(chan string, 1)
	first.Resume, first.Peers, first.OnLink = true, 2, func(l string) { link <- l }
	first.Listen = loopback
	done := make(chan struct{})
	go func() {
		defer close(done)
		shoal.Run(ctx, first)
	}()
	defer func() { cancel(); <-done }()
	second := shoal.Config{Memory: 1 << 30, Cores: 1, Link: <-link}
	fails(t, second, "checkpoint: ", "every 10 steps")
	second.Checkpoint, second.Resume = dir, true
	fails(t, second, "resume: a peer that joins")

	// While a run is using a folder, no other run may resume from it or save to it.
	fails(t, savingPeers(1, dir, func(_ int, c *shoal.Config) { c.Resume = true })[0],
		"checkpoint: "+dir+" is in use by run ", "has not ended")
	other := savingPeers(1, t.TempDir(), nil)[0]
	otherLink := make(chan string, 1)
	other.Peers, other.OnLink, other.Listen = 2, func(l string) { otherLink <- l }, loopback
	begun := make(chan struct{})
	go func() {
		defer close(begun)
		shoal.Run(ctx, other)
	}()
	defer func() { cancel(); <-begun }()
	third := shoal.Config{Memory: 1 << 30, Cores: 1, Link: <-otherLink, Checkpoint: dir}
	fails(t, third, "checkpoint: "+dir+" is in use by run ")
	third.Checkpoint = copyFolder(t, dir)
	fails(t, third, "has checkpoints up to step 10, but the run starts from scratch")
}

// Peers that lack some or all of the checkpoint's files read them from the others. A file that is damaged in one folder
// is read from another. All then save in their own folders.
func TestResumeWithoutTheFiles(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	dir := t.TempDir()
	interrupted(t, 22, savingPeers(2, dir, nil))
	short := copyFolder(t, dir)
	if err := errors.Join(os.Remove(savedFile(t, short, 20, "unit-0002.rank-01")),
		flip(savedFile(t, dir, 20, "unit-0001.rank-00"), -1)); err != nil {
		t.Fatal(err)
	}
	stale := t.TempDir()
	interrupted(t, 12, savingPeers(1, stale, nil))
	folders := []string{dir, short, stale, filepath.Join(t.TempDir(), "new")}
	reports := runTogether(t, savingPeers(4, "", func(i int, c *shoal.Config) {
		c.Checkpoint, c.Resume = folders[i], i == 0
	})...)
	for _, got := range reports {
		sameRun(t, want, got)
		if got.ResumedStep != 20 || len(got.Peers) != 4 || len(got.Views[0].Members) != 4 {
			t.Errorf("resumed at step %d, %d peers, views %+v", got.ResumedStep, len(got.Peers), got.Views)
		}
	}
	resumeIn(t, want, 30, nil, folders[1:]...) // the backups make up for the starter's folder
}

// checkComplete checks that dir holds undamaged checkpoints of exactly these steps, with no stray files.
func checkComplete(t *testing.T, dir string, steps ...int) {
	t.Helper()
	list, err := shoal.Checkpoints(dir)
	if err != nil {
		t.Fatal(err)
	}
	var have []int
	for i := range list {
		c := &list[i]
		have = append(have, c.Step)
		if c.Err != nil {
			t.Errorf("step %d: %v", c.Step, c.Err)
			continue
		}
		if err := c.Verify(t.Context()); err != nil {
			t.Errorf("step %d: %v", c.Step, err)
		}
		files, err := os.ReadDir(c.Path)
		if err != nil || len(files) != len(manifestOf(c).Files)+1 {
			t.Errorf("step %d has %d files and a manifest of %d, %v", c.Step, len(files), len(manifestOf(c).Files), err)
		}
	}
	if !slices.Equal(have, steps) {
		t.Errorf("%s has checkpoints of %v, want %v", dir, have, steps)
	}
}

// savedFile returns the path of a checkpoint file, given its name without the writer's suffix.
func savedFile(t *testing.T, dir string, step int, name string) string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, fmt.Sprintf("step-%09d", step), name+".*"))
	if err != nil || len(list) != 1 {
		t.Fatalf("%s of step %d: %v, %v", name, step, list, err)
	}
	return list[0]
}

// If a file of the newest checkpoint is truncated, changed or missing, the run names it and uses the previous
// checkpoint. If no checkpoint is usable, the run doesn't start.
func TestDamagedCheckpoint(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	dir := t.TempDir()
	interrupted(t, 22, savingPeers(3, dir, nil))
	for _, c := range []struct {
		what, name string
		damage     func(path string) error
	}{
		{"cut short", "unit-0001.rank-02", func(path string) error { return os.Truncate(path, 500) }},
		{"changed", "unit-0002.rank-00", func(path string) error { return flip(path, -1) }},
		{"changed header", "unit-0000.rank-01", func(path string) error { return flip(path, 20) }},
		{"changed losses", "history", func(path string) error { return flip(path, -9) }},
		{"missing", "unit-0003.rank-01", os.Remove},
		{"changed position", "manifest", func(path string) error { return flip(path, 200) }},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := copyFolder(t, dir)
			path := savedFile(t, dir, 20, c.name)
			if err := c.damage(path); err != nil {
				t.Fatal(err)
			}
			list, err := shoal.Checkpoints(dir)
			if err != nil || len(list) != 2 {
				t.Fatal(list, err)
			}
			named := strings.TrimSuffix(filepath.Base(path), ".json")
			if err := list[1].Verify(t.Context()); err == nil || !strings.Contains(err.Error(), named) {
				t.Errorf("%v, want an error with %s", err, named)
			}
			if err := list[1].Export(t.Context(), t.TempDir()); err == nil {
				t.Error("a damaged checkpoint was exported")
			}
			if err := list[0].Verify(t.Context()); err != nil {
				t.Errorf("the previous checkpoint: %v", err)
			}
			var said notices
			got := runTogether(t, savingPeers(2, dir, func(i int, c *shoal.Config) {
				if i == 0 {
					c.Resume, c.OnNotice = true, said.add
				}
			})...)[0]
			sameRun(t, want, got)
			if got.ResumedStep != 10 || said.count("the checkpoint of step 20 can't be used") != 1 ||
				said.count(named) != 1 || said.count("resuming from the checkpoint of step 10") != 1 {
				t.Errorf("resumed at step %d, said %q", got.ResumedStep, said.lines)
			}
			if got := foldersIn(t, dir); !slices.Equal(got, []string{"step-000000020", "step-000000030"}) {
				t.Errorf("found %v at the end", got)
			}
		})
	}
	alone := copyFolder(t, dir)
	for _, step := range []int{10, 20} {
		if err := flip(savedFile(t, alone, step, "unit-0000.rank-00"), -4); err != nil {
			t.Fatal(err)
		}
	}
	fails(t, savingPeers(1, alone, func(_ int, c *shoal.Config) { c.Resume = true })[0],
		"no checkpoint in", "unit-0000.rank-00.", "safetensors is damaged")
	if got := foldersIn(t, alone); len(got) != 2 {
		t.Errorf("only %v are left", got)
	}
}

// flip flips a bit in the file's byte at offset at. A negative offset counts from the end.
func flip(path string, at int) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	b[(at+len(b))%len(b)] ^= 4
	return os.WriteFile(path, b, 0o666)
}

// An exported checkpoint is the model that a run ending at that step would have written.
func TestExportCheckpoint(t *testing.T) {
	dir, out, all := t.TempDir(), t.TempDir(), t.TempDir()
	got := runTogether(t, savingPeers(3, dir, func(i int, c *shoal.Config) {
		if i == 0 {
			c.Out = all
		}
	})...)[0]
	list, err := shoal.Checkpoints(dir)
	if err != nil || len(list) != 2 || list[1].Step != 30 || list[1].Bytes == 0 {
		t.Fatal(list, err)
	}
	if err := list[1].Export(t.Context(), out); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"model.safetensors"} {
		a, errA := os.ReadFile(filepath.Join(out, name))
		b, errB := os.ReadFile(filepath.Join(all, name))
		if errA != nil || errB != nil || !slices.Equal(a, b) {
			t.Errorf("%s differs from the one in Config.Out, %v, %v", name, errA, errB)
		}
	}
	trained, err := shoal.OpenTrained(out)
	if err != nil {
		t.Fatal(err)
	}
	defer trained.Close()
	e, err := trained.Evaluate(t.Context(), shoal.Config{})
	if err != nil || e.Accuracy != got.Eval.Accuracy || stateHashOf(trained) != got.StateHash {
		t.Errorf("%+v, %v; want accuracy %v, hash %s", e, err, got.Eval.Accuracy, got.StateHash)
	}
	if err := list[0].Export(t.Context(), out); err != nil {
		t.Fatal(err)
	}
	earlier, err := shoal.OpenTrained(out)
	if err != nil {
		t.Fatal(err)
	}
	defer earlier.Close()
	if want := got.StepHashes["20"]; stateHashOf(earlier) != want {
		t.Errorf("step 20 has hash %s, want %s", stateHashOf(earlier), want)
	}
	if _, err := earlier.Evaluate(t.Context(), shoal.Config{}); err != nil { // Evaluate checks the hash
		t.Error(err)
	}
}

// Saving checkpoints, at any interval, doesn't change the result.
func TestCheckpointsChangeNothing(t *testing.T) {
	tier.NeedFull(t)
	golden := golden(t)
	for _, c := range []runfile.Checkpoint{{Every: 1, Keep: 1}, {Every: 7, Keep: 3}} {
		dir := t.TempDir()
		got := runTogether(t, savingPeers(3, dir, func(i int, cfg *shoal.Config) {
			if i == 0 {
				cfg.RunFile.Checkpoint = c
			}
		})...)[0]
		if got.StateHash != golden {
			t.Errorf("%+v: state hash %s, want %s", c, got.StateHash, golden)
		}
		if n := len(foldersIn(t, dir)); n != c.Keep {
			t.Errorf("%+v: %d checkpoints are left", c, n)
		}
	}
}
