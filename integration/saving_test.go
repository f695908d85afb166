package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/testing/tier"
)

// folders returns n new folders, one for each peer's machine.
func folders(t *testing.T, n int) (dirs []string) {
	for range n {
		dirs = append(dirs, t.TempDir())
	}
	return dirs
}

// spareIn returns a Config.SpareCheckpoint that knows one folder.
func spareIn(dir string) func(string, error) (string, error) {
	return func(_ string, why error) (string, error) { return dir, why }
}

// newestIn returns the step of the newest checkpoint in dir that is whole and undamaged, or 0.
func newestIn(t *testing.T, dir string) (step int) {
	list, _ := shoal.Checkpoints(dir)
	for i := range list {
		if list[i].Err == nil && list[i].Verify(t.Context()) == nil {
			step = list[i].Step
		}
	}
	return step
}

// resumeIn resumes the small run with one peer in each folder, and checks that it goes on from step to want's result.
func resumeIn(t *testing.T, want *shoal.Report, step int, change func(*shoal.Config), dirs ...string) {
	t.Helper()
	for _, got := range runTogether(t, peers(len(dirs), func(i int, c *shoal.Config) {
		if c.Checkpoint, c.Resume = dirs[i], i == 0; change != nil {
			change(c)
		}
	})...) {
		if sameRun(t, want, got); got.ResumedStep != step {
			t.Errorf("resumed at step %d, want %d", got.ResumedStep, step)
		}
	}
}

func withoutBackups(c *shoal.Config) {
	if c.RunFile != nil {
		c.RunFile.Mesh.Backups = 0
	}
}

func inRounds(c *shoal.Config) {
	if c.RunFile != nil {
		c.RunFile = onIslands(c.RunFile)
	}
}

// awaitFiles returns when the folders have all files of a checkpoint between them. Files are copied in the background,
// so there is no event to wait for.
func awaitFiles(t *testing.T, dirs ...string) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for limit := time.After(time.Minute); ; {
		list, _ := shoal.Checkpoints(dirs[0])
		for i := range list {
			if list[i].Err == nil && !slices.ContainsFunc(manifestOf(&list[i]).Files, func(f checkpoint.File) bool {
				return !slices.ContainsFunc(dirs, func(dir string) bool {
					_, err := os.Stat(filepath.Join(dir, filepath.Base(list[i].Path), f.Name))
					return err == nil
				})
			}) {
				return
			}
		}
		select {
		case <-look.C:
		case <-limit:
			t.Errorf("%v have no whole checkpoint", dirs)
			return
		}
	}
}

// Nobody names a folder or a number of steps. What the starter's disk has at a power cut is enough to resume alone,
// whether it holds the whole state or has to fetch the rest. Once the run is done, nothing is left.
func TestSavedByTheClock(t *testing.T) {
	tier.NeedFull(t)
	for name, c := range map[string]struct {
		peers  int
		change func(*shoal.Config)
	}{
		"two that hold everything": {2, func(*shoal.Config) {}},
		"three without backups":    {3, withoutBackups},
		"islands":                  {2, inRounds},
	} {
		t.Run(name, func(t *testing.T) {
			dirs, cut := folders(t, c.peers), t.TempDir()
			var said notices
			want := runTogether(t, peers(c.peers, func(i int, cfg *shoal.Config) {
				c.change(cfg)
				if cfg.SpareCheckpoint = spareIn(dirs[i]); i > 0 {
					return
				}
				cfg.SaveEvery, cfg.OnNotice = time.Nanosecond, said.add
				cfg.Progress = func(p shoal.Progress) {
					if p.Step == 10 && p.Phase == shoal.Training {
						awaitFiles(t, dirs[0])
						for os.CopyFS(cut, os.DirFS(dirs[0])) != nil { // a temporary file has gone meanwhile
							os.RemoveAll(cut)
						}
					}
				}
			})...)[0]
			if said.count("saving a checkpoint every 1ns") != 1 || said.count("or sooner, since one takes") == 0 {
				t.Errorf("said %q", said.lines)
			}
			for _, dir := range dirs {
				if left := foldersIn(t, dir); len(left) > 0 {
					t.Errorf("%v are left", left)
				}
			}
			step := newestIn(t, cut)
			if step == 0 {
				t.Fatal("nothing was on the disk")
			}
			resumeIn(t, want, step, c.change, cut)
		})
	}
}

// One member pauses in the middle of a step or of the last evaluation. All drop it, and save in their own folders.
func TestPauseDropsTheStep(t *testing.T) {
	tier.NeedFull(t)
	for name, c := range map[string]struct {
		at     fsdp.Point
		change func(*shoal.Config)
		step   int
	}{
		"step":               {fsdp.Point{Step: 12, Phase: fsdp.PhaseForward}, withoutBackups, 12},
		"evaluation":         {fsdp.Point{Step: 30, Phase: fsdp.PhaseEvaluate}, func(*shoal.Config) {}, 30},
		"islands evaluation": {fsdp.Point{Step: -1, Phase: fsdp.PhaseEvaluate}, inRounds, 30},
	} {
		t.Run(name, func(t *testing.T) {
			want := runTogether(t, peers(1, func(_ int, cfg *shoal.Config) { c.change(cfg) })...)[0]
			dirs := folders(t, 2)
			_, errs := runAll(t.Context(), func() {}, peers(2, func(i int, cfg *shoal.Config) {
				c.change(cfg)
				if cfg.SpareCheckpoint = spareIn(dirs[i]); i == 0 {
					return
				}
				var live *shoal.Live
				cfg.OnLive = func(l *shoal.Live) { live = l }
				cfg.Progress = func(p shoal.Progress) {
					if c.at.Step < 0 && p.Phase == shoal.Evaluating {
						live.Pause()
					}
				}
				cfg.At = func(p fsdp.Point) {
					if p.Step == c.at.Step && p.Phase == c.at.Phase {
						live.Pause()
					}
				}
			}))
			for i, err := range errs {
				if e, ok := errors.AsType[*shoal.PausedError](err); !ok || e.Step != c.step || e.Dir != dirs[i] || e.Left {
					t.Fatalf("peer %d: %v", i, err)
				}
			}
			resumeIn(t, want, c.step, c.change, dirs[1]) // it has backups or copies of all the rest
		})
	}
}

// One of three peers hangs for good in step 13, though its process lives. The other two are told to exit. No log helps
// them, and neither holds everything, but what they save by themselves is a checkpoint.
func TestPartsAreACheckpoint(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	for _, shared := range []bool{true, false} {
		t.Run(fmt.Sprint("shared folder: ", shared), func(t *testing.T) {
			t.Parallel()
			dirs := folders(t, 2)
			if shared {
				dirs[1] = dirs[0]
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			link, released := make(chan string, 1), make(chan struct{})
			var there, hanging sync.WaitGroup
			there.Add(3)
			cfgs := peers(3, func(i int, c *shoal.Config) {
				c.Listen, c.Peers = loopback, 3
				c.Progress = func(p shoal.Progress) {
					if p.Step != 12 || p.Phase != shoal.Training {
						return
					}
					if there.Done(); i == 2 {
						there.Wait()
						stop()
						<-released
						runtime.Goexit()
					}
				}
				if i < 2 {
					c.SpareCheckpoint = spareIn(dirs[i])
				}
			})
			cfgs[0].OnLink = func(l string) { link <- l }
			errs := make(chan error, 2)
			for i := range cfgs {
				cfg := cfgs[i]
				hanging.Go(func() {
					if i == 2 {
						shoal.Run(t.Context(), cfg)
						return
					}
					_, err := shoal.Run(ctx, cfg)
					errs <- err
				})
				if i == 0 {
					cfgs[1].Link = <-link
					cfgs[2].Link = cfgs[1].Link
				}
			}
			for range 2 {
				if e, ok := errors.AsType[*shoal.PausedError](<-errs); !ok || e.Step != 12 || e.Dir == "" || !e.Left {
					t.Errorf("a peer ends with %v", e)
				}
			}
			close(released)
			hanging.Wait()
			if shared {
				dirs = dirs[:1]
			} else if step := newestIn(t, dirs[0]); step > 0 {
				t.Errorf("one peer's part passes for the checkpoint of step %d", step)
			}
			resumeIn(t, want, 12, nil, dirs...)
		})
	}
}

// Four peers without backups, each with a disk of its own. One disk is lost. The other three and a newcomer resume,
// and none of them ever needs the whole model.
func TestResumeFromSeveralDisks(t *testing.T) {
	tier.NeedFull(t)
	want := runTogether(t, peers(1, nil)...)[0]
	dirs := folders(t, 4)
	_, errs := runAll(t.Context(), func() {}, peers(4, func(i int, c *shoal.Config) {
		withoutBackups(c)
		if c.Checkpoint = dirs[i]; i == 1 {
			var live *shoal.Live
			c.OnLive = func(l *shoal.Live) { live = l }
			c.Progress = func(p shoal.Progress) {
				if p.Step == 12 {
					live.Pause()
				}
			}
		}
	}))
	if e, ok := errors.AsType[*shoal.PausedError](errs[0]); !ok || e.Step != 12 {
		t.Fatal(errs)
	}
	fails(t, peers(1, func(_ int, c *shoal.Config) { c.Checkpoint, c.Resume = dirs[1], true })[0],
		"lacks files that other peers may have", "Config.Peers")
	for _, left := range [][]int{{1, 2, 3}, {0, 1, 3}} {
		var there []string
		for _, i := range left {
			there = append(there, copyFolder(t, dirs[i]))
		}
		got := runTogether(t, peers(4, func(i int, c *shoal.Config) {
			if withoutBackups(c); i < 3 {
				c.Checkpoint, c.Resume = there[i], i == 0
			}
		})...)[0]
		if sameRun(t, want, got); got.ResumedStep != 12 || len(got.Views[0].Members) != 4 {
			t.Errorf("disks %v: resumed at step %d, views %+v", left, got.ResumedStep, got.Views)
		}
	}
}

// A peer that joins a resuming run has a newer checkpoint than the starter. The run goes on from that one.
func TestNewestCheckpointWins(t *testing.T) {
	tier.NeedFull(t)
	for name, mode := range map[string]func(*shoal.Config){"sharded": func(*shoal.Config) {}, "islands": inRounds} {
		t.Run(name, func(t *testing.T) {
			dirs := folders(t, 2)
			want := runTogether(t, savingPeers(1, dirs[1], func(_ int, c *shoal.Config) {
				mode(c)
				c.RunFile.Checkpoint.Keep = 3
			})...)[0]
			dirs[0] = copyFolder(t, dirs[1])
			for i, gone := range []string{"step-000000020", "step-000000030", "step-000000030"} {
				if err := os.RemoveAll(dirs[i/2] + "/" + gone); err != nil {
					t.Fatal(err)
				}
			}
			resumeIn(t, want, 20, mode, dirs...)
		})
	}
}

// Without backups, one of three peers dies. No survivor has all of the checkpoint, but they have it between them.
func TestGoesBackToSeveralDisks(t *testing.T) {
	tier.NeedFull(t)
	t.Parallel()
	want := runTogether(t, peers(1, nil)...)[0]
	dirs := folders(t, 3)
	reports := runTogether(t, savingPeers(3, "", func(i int, c *shoal.Config) {
		if c.Checkpoint = dirs[i]; i > 0 {
			return
		}
		c.RunFile.Mesh.Backups, c.RunFile.Mesh.LostAfter = 0, 8
		c.Progress = func(p shoal.Progress) {
			if p.Step == 15 { // the starter is the only one with everything
				awaitFiles(t, dirs[1:]...)
				runtime.Goexit()
			}
		}
	})...)
	for _, got := range reports[1:] {
		if got == nil {
			t.Fatal("a survivor has no report")
		}
		if sameRun(t, want, got); got.ResumedStep != 10 {
			t.Errorf("resumed at step %d", got.ResumedStep)
		}
	}
}
