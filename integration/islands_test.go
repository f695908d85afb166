package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/internal/island"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

// onIslands changes a run to four islands and rounds of four steps.
func onIslands(r *shoal.RunFile) *shoal.RunFile {
	r.SetIslands(4)
	r.Train.Inner, r.Train.Keep = 4, "last"
	r.Train.Batch = (r.Train.Batch + 3) / 4 * 4
	r.Train.Microbatch = min(r.Train.Microbatch, r.Train.Batch/4)
	return r
}

// islandPeers returns n peers of a run. Those from number sites on only compute.
func islandPeers(run *shoal.RunFile, n, sites int) []shoal.Config {
	list := peers(n, func(i int, c *shoal.Config) { c.ComputeOnly, c.Cache = i >= sites, "none" })
	list[0].RunFile = run
	return list
}

func TestIslandsOneHash(t *testing.T) {
	lora, _ := adapting(t)
	for name, run := range map[string]*shoal.RunFile{"from scratch": tasktest.Small(), "adapters": lora,
		"from a parent": tuning(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel))} {
		t.Run(name, func(t *testing.T) {
			onIslands(run).Train.EvalEvery = 6
			want := runTogether(t, islandPeers(run, 1, 1)...)[0]
			cfgs := islandPeers(run, 4, 3)
			cfgs[1].Out = t.TempDir()
			for _, got := range runTogether(t, cfgs...) {
				sameRun(t, want, got)
				if !slices.Equal(got.Evals, want.Evals) || len(got.StepHashes) != (run.Train.Steps+3)/4 {
					t.Errorf("evaluations %+v, want %+v; state hashes %v", got.Evals, want.Evals, got.StepHashes)
				}
			}
			if run.LoRA.On() { // an adapter can't be opened without its base
				return
			}
			m, err := shoal.OpenTrained(cfgs[1].Out)
			if err != nil || stateHashOf(m) != want.StateHash {
				t.Fatalf("the trained model: %v", err)
			}
			m.Close()
		})
	}
}

func TestIslandsPauseAndResume(t *testing.T) {
	run, dir := onIslands(tasktest.Small()), t.TempDir()
	run.Train.Steps = 200
	want := runTogether(t, islandPeers(run, 1, 1)...)[0]

	cfgs := islandPeers(run, 3, 2)
	var live *shoal.Live
	cfgs[0].OnLive = func(l *shoal.Live) { live = l }
	cfgs[0].Progress = func(p shoal.Progress) {
		if p.Step == 8 {
			live.Pause(dir)
		}
	}
	_, errs := runAll(t.Context(), func() {}, cfgs)
	for i, err := range errs {
		paused, ok := errors.AsType[*shoal.PausedError](err)
		if !ok || paused.Err != nil || paused.Step < 8 || paused.Step%4 != 0 || (paused.Dir == dir) != (i == 0) {
			t.Fatalf("peer %d: %v", i, err)
		}
	}

	run.Trust.Volunteers = "twice" // no part of the result
	cfgs = islandPeers(run, 2, 2)
	cfgs[0].Checkpoint, cfgs[0].Resume = dir, true
	for _, got := range runTogether(t, cfgs...) {
		if sameRun(t, want, got); got.ResumedStep < 8 {
			t.Errorf("resumed at step %d", got.ResumedStep)
		}
	}
}

// flipBit changes one parameter of a result by the smallest amount.
func flipBit(res *island.Result) *island.Result {
	pieces := slices.Clone(res.Pieces)
	pieces[0] = slices.Clone(pieces[0])
	pieces[0][5] ^= 1
	return island.NewResult(res.Header, pieces)
}

// Over real connections, a volunteer fetches the data, sends a wrong result, and is put out.
func TestWrongVolunteerIsNamed(t *testing.T) {
	tier.NeedFull(t)
	run := onIslands(tasktest.OnFiles("text"))
	run.Train.Steps, run.Trust.Volunteers = 80, "twice"
	cfgs := islandPeers(run, 4, 1)
	cfgs[0].Files = tasktest.WriteFiles(t, "text")
	want := runTogether(t, cfgs[0])[0]

	var said notices
	var name string
	var results atomic.Int32
	cfgs[0].Slow, cfgs[0].OnNotice = 8, said.add
	cfgs[3].OnSelf = func(id string) { name = id }
	hooksOf(&cfgs[3]).Tamper = func(res *island.Result) *island.Result {
		if results.Add(1) == 1 { // its trial
			return res
		}
		return flipBit(res)
	}
	reports, errs := runWithVolunteers(t.Context(), cfgs)
	if err := errors.Join(errs[:3]...); err != nil {
		t.Fatal(err)
	}
	if _, refused := errors.AsType[*swarm.RefusedError](errs[3]); !refused {
		t.Errorf("the wrong volunteer ended with %v", errs[3])
	}
	for _, got := range reports[:3] {
		sameRun(t, want, got)
		out := slices.DeleteFunc(slices.Clone(got.Islands.Devices), func(d report.Device) bool { return d.Out == "" })
		if len(out) != 1 || out[0].Peer != name || out[0].Role != "volunteer" || len(got.Peers) != 1 {
			t.Errorf("%+v are out, want %s; %d peers are members", out, name, len(got.Peers))
		}
	}
	if said.count(swarm.Short(name)+" is out of the run") != 1 {
		t.Errorf("the starter was told %q", said.lines)
	}
}

func TestReadmitOfAVolunteer(t *testing.T) {
	tier.NeedFull(t)
	run := onIslands(tasktest.Small())
	run.Train.Steps, run.Trust.Volunteers = 1_000_000, "twice"
	cfgs := islandPeers(run, 4, 1)
	hooksOf(&cfgs[3]).Tamper = flipBit
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var live *shoal.Live
	lifted := make(chan error, 1)
	cfgs[0].Slow, cfgs[0].OnLive = 8, func(l *shoal.Live) { live = l }
	cfgs[0].OnNotice = func(text string) {
		if strings.Contains(text, "is out of the run") {
			go func() {
				defer cancel()
				lifted <- live.Readmit(ctx, live.Status().Banned[0].Peer)
			}()
		}
	}
	runWithVolunteers(ctx, cfgs)
	if len(lifted) == 0 {
		t.Fatal("nobody was put out")
	}
	if err, banned := <-lifted, live.Status().Banned; err != nil || len(banned) > 0 {
		t.Errorf("%v; %+v are still out", err, banned)
	}
}

// runWithVolunteers is like runAll, but the others join with the volunteers' link.
func runWithVolunteers(ctx context.Context, cfgs []shoal.Config) ([]*shoal.Report, []error) {
	reports, errs := make([]*shoal.Report, len(cfgs)), make([]error, len(cfgs))
	var all sync.WaitGroup
	run := func(i int) {
		cfgs[i].Listen = loopback
		all.Go(func() { reports[i], errs[i] = shoal.Run(ctx, cfgs[i]) })
	}
	cfgs[0].Peers = len(cfgs)
	cfgs[0].OnLink = func(link string) {
		l, _ := peer.ParseLink(link)
		for i := 1; i < len(cfgs); i++ {
			cfgs[i].Link, cfgs[i].ComputeOnly = l.For(peer.Volunteer).String(), false
			run(i)
		}
	}
	run(0)
	all.Wait()
	return reports, errs
}

func TestIslandsRefuse(t *testing.T) {
	for want, change := range map[string]func(starter, joiner *shoal.Config){
		"has no islands":       func(starter, _ *shoal.Config) { starter.RunFile.SetIslands(1) },
		"doesn't receive":      func(_, joiner *shoal.Config) { joiner.Out = t.TempDir() },
		"saves no checkpoints": func(_, joiner *shoal.Config) { joiner.Checkpoint = t.TempDir() },
		"must keep its":        func(starter, _ *shoal.Config) { starter.ComputeOnly = true },
		"needs the whole model": func(starter, joiner *shoal.Config) {
			starter.RunFile.Model.Dim, joiner.Memory = 256, 64<<20
		},
	} {
		cfgs := islandPeers(onIslands(tasktest.Small()), 2, 1)
		change(&cfgs[0], &cfgs[1])
		ctx, cancel := context.WithCancel(t.Context())
		if _, errs := runAll(ctx, cancel, cfgs); !strings.Contains(errors.Join(errs...).Error(), want) {
			t.Errorf("got %v, want %q", errs, want)
		}
		cancel()
	}
}
