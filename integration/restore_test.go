package integration

import (
	"context"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
)

// Without backups, one of three peers dies after step 15. The others roll back to the checkpoint of step 10 on their
// own, repeat the later steps, and finish as if nothing had happened.
func TestGoesBack(t *testing.T) {
	want := runTogether(t, peers(1, nil)...)[0]
	dir, out := t.TempDir(), t.TempDir()
	var said notices
	var steps []int
	reports := runTogether(t, savingPeers(3, dir, func(i int, c *shoal.Config) {
		switch i {
		case 0:
			c.RunFile.Mesh.Backups, c.RunFile.Mesh.LostAfter = 0, 1
			c.OnNotice = said.add
			c.Progress = func(p shoal.Progress) {
				if p.Phase == shoal.Training {
					steps = append(steps, p.Step)
				}
			}
		case 1:
			c.Out = out
		case 2:
			c.Progress = func(p shoal.Progress) {
				if p.Step == 15 {
					runtime.Goexit()
				}
			}
		}
	})...)
	for _, got := range reports[:2] {
		sameRun(t, want, got)
		if got.ResumedStep != 10 || got.Steps != 30 || !maps.Equal(got.StepHashes, want.StepHashes) {
			t.Errorf("resumed at step %d of %d with hashes %v, want step 10 of 30 and %v",
				got.ResumedStep, got.Steps, got.StepHashes, want.StepHashes)
		}
		if n := len(got.Views); n != 2 || got.Views[1].Step != 10 || len(got.Views[1].Members) != 2 {
			t.Errorf("the views are %+v", got.Views)
		}
		if !reflect.DeepEqual(got.Views, reports[0].Views) {
			t.Errorf("the views are %+v and %+v", got.Views, reports[0].Views)
		}
	}
	var all []int
	for s := 1; s <= 15; s++ {
		all = append(all, s)
	}
	for s := 11; s <= 30; s++ {
		all = append(all, s)
	}
	if !slices.Equal(steps, all) {
		t.Errorf("reported steps %v, want %v", steps, all)
	}
	if said.count("unless the missing ranges return, the run goes back to the checkpoint of step 10") != 1 ||
		said.count(": going back to the checkpoint of step 10: 2 peers now") != 1 {
		t.Errorf("said %q", said.lines)
	}
	if got := foldersIn(t, dir); !slices.Equal(got, []string{"step-000000020", "step-000000030"}) {
		t.Errorf("found %v at the end, want the newest two", got)
	}
	if _, err := shoal.OpenTrained(out); err != nil {
		t.Error(err)
	}
}

// The run rolls back while two of its peers lack the checkpoint's files. These two stay members, and get the files or
// their shards from the others. All finish as if nothing had happened.
func TestGoesBackWithoutAllFiles(t *testing.T) {
	tier.NeedFull(t)
	run := tasktest.Small()
	run.Train.Steps, run.Mesh.Backups, run.Mesh.LostAfter = 450, 0, 1
	want := runTogether(t, peers(1, func(_ int, c *shoal.Config) { c.RunFile = run })...)[0]
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	kept, whole := *run, make(chan struct{}) // closed when there is a checkpoint
	saved := sync.OnceFunc(func() { close(whole) })
	kept.Checkpoint.Every = 150
	var link string
	var said notices
	cfgs := savingPeers(3, t.TempDir(), func(i int, c *shoal.Config) {
		switch i {
		case 0:
			c.RunFile = &kept
			c.OnOwnLink = func(l string) { link = l }
			c.Progress = func(p shoal.Progress) {
				if p.Step == 151 {
					saved()
				}
			}
		case 2:
			c.Progress = func(p shoal.Progress) {
				if p.Peers == 5 {
					runtime.Goexit()
				}
			}
		}
	})
	cfgs[0].RunFile.Checkpoint.Every = 150
	var late [2]*shoal.Report
	var lateErr [2]error
	var wg sync.WaitGroup
	for i := range late {
		wg.Go(func() {
			select {
			case <-whole:
			case <-ctx.Done():
				return
			}
			late[i], lateErr[i] = shoal.Run(ctx, shoal.Config{Link: link, Memory: 1 << 30, Cores: 1,
				Listen: loopback, Checkpoint: t.TempDir(), OnNotice: said.add})
		})
	}
	reports, errs := runAll(ctx, cancel, cfgs)
	wg.Wait()
	for i, got := range []*shoal.Report{reports[0], reports[1], late[0], late[1]} {
		if err := slices.Concat(errs[:2], lateErr[:])[i]; err != nil {
			t.Fatal(err)
		}
		sameRun(t, want, got)
		if got.ResumedStep == 0 || got.ResumedStep%150 != 0 || !maps.Equal(got.StepHashes, want.StepHashes) {
			t.Errorf("peer %d: resumed at step %d", i, got.ResumedStep)
		}
		if !reflect.DeepEqual(got.Views, reports[0].Views) {
			t.Errorf("peer %d: the views are %+v, want %+v", i, got.Views, reports[0].Views)
		}
	}
	if said.count("joining again") != 0 {
		t.Errorf("the late ones said %q", said.lines)
	}
}
