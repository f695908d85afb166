package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/kernel/cuda/testdriver"
	"shoal/report"
	"shoal/runfile"
	"shoal/status"
	"shoal/testnet"
)

// A run is paused and resumed with another strategy and another number of peers, there and back.
func TestResumesAsAPipeline(t *testing.T) {
	parallel(t)
	const steps = 150
	run, hash, mine := smallRun(steps), undisturbed(t, steps), newLaptop(t)
	for i, strategy := range []string{"fsdp", "pipeline"} {
		run.Mesh.Strategy = strategy
		flags := []string{"--checkpoint=kept", slowly, "--resume"}[:2+i]
		laptops := []laptop{mine, newLaptop(t), newLaptop(t)}[:2+i]
		all := withFriends(t, laptops, mine.up(t, run, len(laptops), flags...), slowly)
		from := 0
		if i > 0 {
			from = stepIn(all[0].line(t, "resuming from the checkpoint of step "))
		}
		now := all[0].until(t, "it has trained", func(s *shoal.Status) bool { return s.Step > from+1 })
		if named := strings.HasPrefix(now.Members[0].Legs+now.Members[1].Legs, "embedding"); named != (i == 1) {
			t.Errorf("%s: the status has the members %+v", strategy, now.Members)
		}
		mine.pause(t)
		for _, p := range all {
			p.end(t, patient)
		}
	}
	run.Mesh.Strategy = "fsdp"
	last := mine.up(t, run, 1, "--checkpoint=kept", "--resume")
	last.line(t, "resuming from the checkpoint of step ")
	ends(t, hash, last)
}

// Adapters on a quantized base survive a death in each phase, and a join.
func TestPipelineWithAdapters(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run := adapterRun(t, downloaded(t, "llama"), "nf4", 12)
	run.Train.Microbatch = 1
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	run.Mesh.Strategy = "pipeline"
	for i, phase := range testnet.Phases {
		if slices.Contains([]string{"fill", "checkpoint", "evaluate"}, phase) {
			continue
		}
		r := runTestnet(t, testnet.Config{RunFile: run, Peers: 3, Faults: []testnet.Fault{
			{Kind: testnet.Kill, Peer: 1 + i%3, Step: 3, Phase: phase}, {Kind: testnet.Join, Count: 1, Step: 5}}})
		if r.StateHash != want {
			t.Errorf("a death in %s: state hash %s, want %s", phase, r.StateHash, want)
		}
	}
}

// Only the starter has the model's files. When it is killed, its heirs already have its blocks of the base.
func TestHeirsHaveTheBase(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	shape := runfile.Model{Type: "gpt", Vocab: 320, Context: 128, Dim: 192, Depth: 16, Heads: 2}
	text, _ := filepath.Abs("../../../examples/harbour.txt")
	run := tuningRun(t, tasktest.Parent(t, shape, task.BuildModel), "text:"+text, 40, 2e-2)
	run.LoRA = runfile.LoRA{Rank: 2, Alpha: 4, Targets: runfile.AllLinear, Base: "fp32"}
	run.Precision.Params = "fp32"
	hash, laptops := upAlone(t, run).StateHash, []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}
	run.Mesh.Strategy = "pipeline"
	all := withFriends(t, laptops, laptops[0].up(t, run, 3))
	all[1].until(t, "it has trained", func(s *shoal.Status) bool { return s.Step > 1 })
	all[0].cmd.Process.Signal(os.Kill)
	ends(t, hash, all[1:]...)
}

// Three peers have folders of their own and no backups. When one dies, the others go back to the last checkpoint.
func TestPipelineWithoutBackups(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	const steps = 150
	run, hash, laptops := smallRun(steps), undisturbed(t, steps), []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}
	run.Mesh.Strategy, run.Mesh.Backups, run.Mesh.LostAfter = "pipeline", 0, 1
	all := withFriends(t, laptops, laptops[0].up(t, run, 3, "--checkpoint=kept", "--save-every=1s", slowly), slowly)
	now := all[0].until(t, "it has saved", func(*shoal.Status) bool { return wholeStep(laptops[0].dir+"/kept") > 0 })
	victim := 1 + slices.IndexFunc(all[1:], func(p *program) bool {
		peer := p.until(t, "it answers", func(*shoal.Status) bool { return true }).Peer
		return slices.ContainsFunc(now.Members, func(m status.Member) bool { return m.Peer == peer && m.Legs != "" })
	})
	if victim == 0 {
		t.Fatalf("only the first peer has legs: %+v", now.Members)
	}
	all[victim].cmd.Process.Signal(os.Kill)
	all[0].says(t, "going back to the checkpoint")
	ends(t, hash, slices.Delete(all, victim, victim+1)...)
}

// tooLarge returns a pipeline without backups, and an offer with which two peers can train it, but not one.
func tooLarge(t *testing.T) (run *shoal.RunFile, hash, offer string) {
	run = smallRun(40)
	run.Model.Dim, run.Model.Heads, run.Model.Depth, run.Model.Image = 256, 4, 12, 14
	run.Train.Batch, run.Train.Microbatch, run.Data.Eval = 4, 1, 4
	hash = upAlone(t, run).StateHash
	run.Mesh.Strategy, run.Mesh.Backups, run.Mesh.LostAfter = "pipeline", 0, 3
	return run, hash, "--memory=128MiB"
}

// Two laptops train a model that fits neither. Whatever takes the second away, the run waits for it or for another.
func TestPipelineWaitsForAPeer(t *testing.T) {
	parallel(t)
	run, hash, offer := tooLarge(t)
	for _, c := range []struct {
		name   string
		signal os.Signal
		every  string
		other  bool // another laptop comes instead
		says   string
	}{
		{"interrupted", os.Interrupt, "10m", false, "resuming from the checkpoint of step "},
		{"next day", os.Interrupt, "10m", false, "resuming from the checkpoint of step "},
		{"killed", os.Kill, "10m", false, "the run starts from scratch"},
		{"replaced", os.Kill, "10m", true, "the run starts from scratch"},
		{"replaced after a checkpoint", os.Kill, "1s", true, "resuming from the checkpoint of step "},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "interrupted" {
				tier.NeedLong(t)
			}
			mine, friend := newLaptop(t), newLaptop(t)
			up := mine.up(t, run, 2, offer, "--save-every="+c.every)
			link := up.line(t, "shoal:")
			join := friend.start(t, "join", link, offer, "--slow=30")
			up.until(t, "it has trained", func(s *shoal.Status) bool {
				return s.Step > 0 && (c.every != "1s" || wholeStep(mine.dir+"/digits-checkpoint") > 0)
			})
			join.cmd.Process.Signal(c.signal)
			up.says(t, "computed (blocks ")
			if c.name == "next day" { // and the first laptop is closed too, with only its part
				up.says(t, "1 of 2 peers")
				up.cmd.Process.Signal(os.Interrupt)
				up.end(t, patient)
				up = mine.up(t, run, 2, offer, "--resume")
				up.line(t, "shoal:")
			}
			if c.other {
				friend = newLaptop(t)
				up.says(t, "1 of 2 peers")
			}
			join = friend.start(t, "join", link, offer)
			up.says(t, c.says)
			ends(t, hash, up, join)
		})
	}
}

// The first peer fits the model alone, and has no checkpoint yet. It begins again by itself.
func TestPipelineBeginsAgain(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run, hash, _ := tooLarge(t)
	all := withFriends(t, []laptop{{}, newLaptop(t)}, newLaptop(t).up(t, run, 2, "--slow=4"), "--slow=4")
	all[1].line(t, "step 1/")
	all[1].cmd.Process.Kill()
	all[0].says(t, "the run starts from scratch")
	ends(t, hash, all[0])
}

// A friend offers too little. Nobody fails, and the run starts when that friend comes back with more.
func TestPipelineWaitsForMemory(t *testing.T) {
	parallel(t)
	run, hash, _ := tooLarge(t)
	up, friend := newLaptop(t).up(t, run, 2, "--memory=80MiB"), newLaptop(t)
	link := up.line(t, "shoal:")
	up.says(t, "2 peers like this one lack the memory")
	join := friend.start(t, "join", link, "--memory=64MiB")
	up.says(t, "the run can't start, since peer ")
	join.says(t, "the run can't start, since peer ")
	join.cmd.Process.Signal(os.Interrupt)
	join.end(t, patient)
	ends(t, hash, up, friend.start(t, "join", link, "--memory=1GiB"))
}

func TestInitKeepsAStrategy(t *testing.T) {
	parallel(t)
	shape := runfile.Model{Type: "gpt", Vocab: 320, Context: 64, Dim: 256, Depth: 12, Heads: 4}
	flags := []string{"init", "--from", tasktest.Parent(t, shape, task.BuildModel), "--data=../../../examples/harbour.txt",
		"--peers=2", "--link=20Mbit"}
	for _, c := range []struct {
		flags []string
		code  int
		want  []string
	}{
		{[]string{"--strategy=pipeline", "--memory=160MiB"}, 0, []string{"strategy: pipeline", "backups: 0"}},
		{[]string{"--strategy=zero2"}, 0, []string{"strategy: zero2"}},
		{[]string{"--strategy=ddp", "--memory=160MiB"}, exitWrongInput, []string{"leave out --strategy"}},
		{[]string{"--memory=80MiB"}, exitWrongInput, []string{"no way to train fits", "fits with --peers "}},
	} {
		code, stdout, stderr := command(t, slices.Concat(flags, c.flags)...)
		if code != c.code || slices.ContainsFunc(c.want, func(s string) bool { return !strings.Contains(stdout+stderr, s) }) {
			t.Errorf("%v: exit code %d, want %d and %q in\n%s", c.flags, code, c.code, c.want, stderr)
		}
	}
}

// The run file is written before the peers come, so nobody has to join.
func TestTrainChoosesTheWay(t *testing.T) {
	parallel(t)
	shape := runfile.Model{Type: "gpt", Vocab: 320, Context: 64, Dim: 256, Depth: 12, Heads: 4}
	from := tasktest.Parent(t, shape, task.BuildModel)
	text, _ := filepath.Abs("../../../examples/harbour.txt")
	for flag, piped := range map[string]bool{"--memory=160MiB": true, "--memory=2GiB": false} {
		mine := newLaptop(t)
		p := mine.start(t, "train", text, "--from", from, "--peers=2", "--steps=200", flag)
		p.line(t, "shoal:")
		p.cmd.Process.Signal(os.Interrupt)
		p.end(t, patient)
		if run, _ := os.ReadFile(mine.find("*.yaml")[0]); bytes.Contains(run, []byte("strategy: pipeline")) != piped {
			t.Errorf("%s gives\n%s", flag, run)
		}
	}
}

// hasLeg reports whether a peer that is accepted has computed a leg.
func hasLeg(r *shoal.Report, accept func(p report.Peer) bool) bool {
	return slices.ContainsFunc(r.Peers, func(p report.Peer) bool { return accept(p) && p.Legs != "" })
}

func TestGPUOwnsALeg(t *testing.T) {
	tier.NeedLong(t)
	run := smallRun(3)
	run.Model.Image, run.Model.Depth, run.Data.Eval = 14, 8, 10
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	for _, offload := range []string{"none", "cpu"} {
		run.Mesh.Strategy, run.Mesh.Offload = "pipeline", offload
		r := runTestnet(t, testnet.Config{RunFile: run, Peers: 2, Device: "cuda"})
		if r.StateHash != want || !hasLeg(r, func(p report.Peer) bool { return p.Rank == 1 }) ||
			!strings.HasPrefix(r.Peers[1].Backend, "cuda") {
			t.Errorf("offload %s: state hash %s, want %s; %+v", offload, r.StateHash, want, r.Peers)
		}
	}
}

func TestTabOwnsALeg(t *testing.T) {
	tier.NeedLong(t)
	needBrowser(t)
	run := smallRun(20)
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	run.Mesh.Strategy = "pipeline"
	cfg := testnet.Config{RunFile: run, Peers: 1, Browsers: 1, Dist: dist(t), Slow: map[int]float64{1: 8}}
	if r := runTestnet(t, cfg); r.StateHash != want || !hasLeg(r, func(p report.Peer) bool { return p.Kind != "daemon" }) {
		t.Errorf("state hash %s, want %s; %+v", r.StateHash, want, r.Peers)
	}
	cfg.Faults = []testnet.Fault{{Kind: testnet.Kill, Peer: 2, Step: 5, Phase: "backward"}}
	if r := runTestnet(t, cfg); r.StateHash != want {
		t.Errorf("after the tab has closed: state hash %s, want %s", r.StateHash, want)
	}
}
