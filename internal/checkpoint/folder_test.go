package checkpoint

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// put creates a checkpoint for task in dir. If task is empty, the checkpoint is partial.
func put(t *testing.T, dir, task string, step int) string {
	t.Helper()
	path := stepFolder(dir, step)
	if err := os.MkdirAll(path, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(path, "unit-0000.rank-00.safetensors"), []byte("x"), 0o666); err != nil {
		t.Fatal(err)
	}
	if task == "" {
		return path
	}
	m := sample()
	m.Task, m.Step, m.Updates = task, step, step
	for i := range m.Files {
		m.Files[i].Bytes = 0
		if err := writeFile(filepath.Join(path, m.Files[i].Name), nil); err != nil {
			t.Fatal(err)
		}
	}
	text, _, err := m.encode()
	if err == nil {
		err = writeFile(filepath.Join(path, manifestFile), text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// names lists the entries of dir.
func names(t *testing.T, dir string) (list []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

func TestClaim(t *testing.T) {
	mine := Run{Task: "mine", RunFile: "a"}
	dir := filepath.Join(t.TempDir(), "made", "if", "missing")
	for range 2 {
		if err := Claim(dir, mine); err != nil {
			t.Fatal(err)
		}
	}
	var other *OtherRunError
	if err := Claim(dir, Run{Task: "theirs"}); !errors.As(err, &other) || other.RunFile != "a" ||
		!strings.Contains(err.Error(), dir) {
		t.Errorf("another run: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, runFile), []byte("{"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := Claim(dir, mine); err == nil || !strings.Contains(err.Error(), "can't be identified") {
		t.Errorf("a broken %s: %v", runFile, err)
	}

	dir = t.TempDir() // checkpoints that were copied there
	put(t, dir, "mine", 10)
	if err := Claim(dir, mine); err != nil {
		t.Error(err)
	}
	dir = t.TempDir()
	put(t, dir, "theirs", 10)
	if err := Claim(dir, mine); !errors.As(err, &other) {
		t.Errorf("another run's checkpoint: %v", err)
	}
	dir = t.TempDir()
	path := put(t, dir, "", 10) // its run is unknown
	if err := Claim(dir, mine); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a partial checkpoint of nobody: %v", err)
	}
}

func TestSweepAndPrune(t *testing.T) {
	dir := t.TempDir()
	for step, task := range map[int]string{10: "mine", 20: "mine", 30: "", 40: "mine", 50: "mine", 60: ""} {
		put(t, dir, task, step)
	}
	if err := os.WriteFile(filepath.Join(dir, "step-notes.txt"), nil, 0o666); err != nil {
		t.Fatal(err)
	}
	entries, err := List(dir)
	if err != nil || len(entries) != 6 || entries[2].Err != ErrPartial ||
		entries[3].Manifest == nil || entries[3].Hash == "" {
		t.Fatalf("%+v, %v", entries, err)
	}
	if err := SetAside(entries[3]); err != nil {
		t.Fatal(err)
	}
	want := func(names_ ...string) {
		t.Helper()
		if got := names(t, dir); !slices.Equal(got, append(names_, "step-notes.txt")) {
			t.Errorf("%v is there, want %v", got, names_)
		}
	}
	if err := prune(dir, 20, 2); err != nil {
		t.Error(err)
	}
	want("step-000000010", "step-000000020", "step-000000030", "step-000000040.damaged",
		"step-000000050", "step-000000060")
	if err := prune(dir, 50, 2); err != nil { // step 60 may still be being written
		t.Error(err)
	}
	want("step-000000020", "step-000000050", "step-000000060")
	if swept, err := Sweep(dir); err != nil || !slices.Equal(swept, []int{60}) {
		t.Errorf("swept %v, %v", swept, err)
	}
	if err := prune(dir, 50, 1); err != nil {
		t.Error(err)
	}
	want("step-000000050")
}

// Whatever the order of checkpoints, those by the clock never evict one that was asked for, or the last whole one.
func TestPruneKeeps(t *testing.T) {
	for seed := range uint64(8) {
		rng, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		var asked []int
		whole := 0
		for step := 1; step <= 8; step++ {
			path := put(t, dir, "mine", step)
			var err error
			if rng.IntN(3) == 0 {
				asked = append(asked, step)
			} else {
				err = writeFile(filepath.Join(path, unaskedFile), nil)
			}
			if rng.IntN(2) == 0 {
				whole = step
			} else {
				err = errors.Join(err, os.Remove(filepath.Join(path, sample().Files[0].Name)))
			}
			if err = errors.Join(err, prune(dir, step, 2)); err != nil {
				t.Fatal(err)
			}
			want := append([]int{whole, step, max(whole, step-1)}, asked[max(0, len(asked)-2):]...)
			var got []int
			entries, _ := List(dir)
			for _, e := range entries {
				got = append(got, e.Step)
			}
			slices.Sort(want)
			if want = slices.DeleteFunc(slices.Compact(want), func(s int) bool { return s == 0 }); !slices.Equal(got, want) {
				t.Fatalf("seed %d: steps %v are there, want %v", seed, got, want)
			}
		}
	}
}

func TestListNamesDamagedManifests(t *testing.T) {
	dir := t.TempDir()
	for step, text := range map[int]string{10: "", 20: "{", 30: "x"} {
		if err := os.WriteFile(filepath.Join(put(t, dir, "mine", step), manifestFile), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	wrong := put(t, dir, "mine", 40)
	if err := os.Rename(wrong, stepFolder(dir, 50)); err != nil {
		t.Fatal(err)
	}
	entries, err := List(dir)
	if err != nil || len(entries) != 4 {
		t.Fatalf("%+v, %v", entries, err)
	}
	for _, e := range entries {
		if e.Err == nil || e.Manifest != nil {
			t.Errorf("step %d: %v", e.Step, e.Err)
		}
		if _, err := Open(e); err == nil {
			t.Errorf("step %d can be opened", e.Step)
		}
	}
	if _, err := List(filepath.Join(dir, "none")); err == nil {
		t.Error("a folder that is not there can be listed")
	}
}

// Peers that share a new folder claim it and save in it at the same moment.
func TestClaimAtOnce(t *testing.T) {
	for range 100 {
		dir := t.TempDir()
		var peers sync.WaitGroup
		for range 8 {
			peers.Go(func() {
				if err := errors.Join(Claim(dir, Run{Task: "mine"}), os.MkdirAll(stepFolder(dir, 1), 0o777)); err != nil {
					t.Error(err)
				}
			})
		}
		peers.Wait()
	}
}
