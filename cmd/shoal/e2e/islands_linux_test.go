package e2e

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/runfile"
	"shoal/testnet"
)

// These tests make the figures in docs/reference/islands.md. `make measure WHAT=islands` runs them.

// shakespeare returns examples/text.yaml on Tiny Shakespeare.
func shakespeare(t *testing.T) *shoal.RunFile {
	needLinks(t)
	path := tinyShakespeare(t)
	text, err := os.ReadFile("../../../examples/text.yaml")
	run, err2 := runfile.Parse(text)
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	run.Data.Path = path
	return &run
}

// withIslands returns a copy of run that has islands.
func withIslands(run *shoal.RunFile, islands, inner, steps int) *shoal.RunFile {
	r := shoal.PlanOption{Islands: islands, Inner: inner, Steps: steps}.Apply(*run)
	return &r
}

// checkPlan compares a run with the plan that these flags give.
func checkPlan(t *testing.T, run *shoal.RunFile, r *shoal.Report, front []string, flags ...string) {
	t.Helper()
	line := slices.Concat(front, []string{self(t), "plan", writeRun(t, run), "--cores", "1", "--json"}, flags)
	p, text := startCommand(t, line[0], line[1:]...), ""
	for l := range p.stdout {
		text += l
	}
	var plan shoal.Plan
	if err := json.Unmarshal([]byte(text), &plan); err != nil {
		t.Fatalf("%v: %s", err, p.stderr)
	}
	_, received := r.Measured()
	if r.Islands == nil { // the first step is computed twice
		received *= float64(r.Steps) / float64(r.Steps+1)
	}
	step := laterSteps(r)
	late, more := step/plan.StepSeconds-1, max(1, received)/float64(max(1, plan.StepTraffic))-1
	t.Logf("plan: %.3f s a step, measured %+.0f%%; %d bytes a step, measured %+.1f%%",
		plan.StepSeconds, 100*late, plan.StepTraffic, 100*more)
	if math.Abs(late) > 0.25 || math.Abs(more) > 0.05 {
		t.Error("want the time within 25% of the plan, and the bytes within 5%")
	}
}

// laterSteps returns the seconds of a step after the first round, in which devices warm up and take their trials.
func laterSteps(r *shoal.Report) float64 {
	if r.Islands == nil {
		return r.StepSeconds()
	}
	return (r.WallSeconds - r.Peers[0].FirstMS/1e3) / float64(r.Steps-r.Islands.Inner)
}

func TestIslandsOnLinksLearn(t *testing.T) {
	run := shakespeare(t)
	run.Model.Dim, run.Model.Depth, run.Model.Context = 64, 2, 32
	run.Train.LR, run.Data.Eval = 8e-3, 1<<20
	plain := runTestnet(t, testnet.Config{RunFile: run, Peers: 1})
	run = withIslands(run, 4, 30, 1500)
	got := runTestnet(t, testnet.Config{RunFile: run, Peers: 2})
	t.Logf("%d parameters: held-out loss %.3f on islands, %.3f without",
		got.ModelParameters, got.Eval.Loss, plain.Eval.Loss)
	if got.Eval.Loss > 1.90 {
		t.Error("want at most 1.90")
	}
	checkPlan(t, run, got, nil, "--peers", "2", "--here", "2")
}

func TestIslandsOnLinksBytes(t *testing.T) {
	for _, n := range []int{2, 4} {
		run := shakespeare(t)
		run.Data.Eval, run.Train.Steps, run.Train.Warmup = 0, 30, 0
		_, sharded := runTestnet(t, testnet.Config{RunFile: run, Peers: n}).Measured()
		run = withIslands(run, n, 30, 150)
		r := runTestnet(t, testnet.Config{RunFile: run, Peers: n})
		_, received := r.Measured()
		each, most := 30*received/float64(r.ModelParameters), 1.6*float64(n-1)/float64(n)
		t.Logf("%d sites: %.3f bytes a parameter and round; %.0f times fewer than sharded", n, each, sharded/received)
		if each > most || sharded < 100*received {
			t.Errorf("want at most %.2f, and 100 times fewer", most)
		}
		checkPlan(t, run, r, nil, "--peers", strconv.Itoa(n), "--here", strconv.Itoa(n))
	}
}

// The other tests compare the plans for their own runs.
func TestIslandsOnLinksAlone(t *testing.T) {
	for _, islands := range []int{4, 8} {
		run := withIslands(shakespeare(t), islands, 30, 120)
		run.Data.Eval, run.Train.Microbatch = 0, 4
		checkPlan(t, run, upAlone(t, run, "--cores", "1"), nil)
	}
}

// crew is a daemon on machine 0 of a network, and the devices that join it from machine 1.
type crew struct {
	lan        *lan
	hold       func(device int) []string // the command that limits a device's processor time
	daemons    int
	tabs       int
	volunteers bool
}

func onCore(device int) []string { return []string{"taskset", "-c", strconv.Itoa(device)} }

// train returns the report, and the bytes that machine 1 sent and received after the first round.
func (m crew) train(t *testing.T, run *shoal.RunFile) (r *shoal.Report, traffic int64) {
	t.Helper()
	start := func(device int, line ...string) *program {
		there := []string{"ip", "netns", "exec", m.lan.machines[min(device, 1)], "env", "XDG_CACHE_HOME=" + t.TempDir()}
		line = slices.Concat(m.hold(device), there, line, []string{"--cores", "1"})
		return startCommand(t, line[0], line[1:]...)
	}
	dir := t.TempDir()
	up := start(0, self(t), "up", writeRun(t, run), "--peers", strconv.Itoa(1+m.daemons+m.tabs), "--page", "none",
		"--report", dir, "--out", "none")
	link, _ := peer.ParseLink(up.line(t, "shoal:"))
	if m.volunteers {
		link = link.For(peer.Volunteer)
	}
	all := []*program{up}
	for range m.daemons {
		all = append(all, start(len(all), self(t), "join", link.String()))
	}
	for range m.tabs {
		all = append(all, start(len(all), browsertest.NeedNode(t), nodeFolder(t), link.String(), "--memory", "1536MiB"))
	}
	for line := range up.stdout {
		if traffic == 0 && strings.HasPrefix(line, "step 1/") {
			traffic = -m.traffic()
		}
	}
	traffic += m.traffic()
	for _, p := range all {
		if code := p.end(t, patient); code != exitOK {
			t.Fatalf("exit code %d, stderr %s", code, p.stderr)
		}
	}
	if r = readReport(t, dir); r.Islands != nil {
		for _, d := range r.Islands.Devices {
			t.Logf("%s, %s: %d islands", d.Role, d.Kind, d.Islands)
		}
	}
	return r, traffic
}

func (m crew) traffic() int64 {
	l := slowLAN{lan: m.lan}
	return l.carried(m.lan.machines[1], "shoal0") + l.carried(m.lan.hub, port(1))
}

func TestIslandsOnLinksTwoHomes(t *testing.T) {
	run := shakespeare(t)
	l := newSlowLAN(t, 2, "20mbit", 50*time.Millisecond)
	alone, _ := crew{lan: l.lan, hold: onCore}.train(t, run)
	run = withIslands(run, 2, 30, 2100)
	run.Train.LR = 4e-3
	both, _ := crew{lan: l.lan, hold: onCore, daemons: 1}.train(t, run)
	ratio := both.WallSeconds / alone.WallSeconds
	t.Logf("alone: loss %.4f in %.0f s; two homes: %.4f in %.0f s, which is %.2f of that time",
		alone.Eval.Loss, alone.WallSeconds, both.Eval.Loss, both.WallSeconds, ratio)
	if both.Eval.Loss > alone.Eval.Loss || ratio > 0.95 {
		t.Error("want the same loss in at most 0.95 of the time")
	}
	checkPlan(t, run, both, nil, "--peers", "2", "--here", "2", "--link", "20Mbit", "--latency", "50ms")
}

func TestIslandsOnLinksTab(t *testing.T) {
	run := shakespeare(t)
	run.Data.Eval, run.Train.Steps = 0, 120
	l := newLAN(t, 2)
	l.limit("100mbit", 0, 1)
	alone, _ := crew{lan: l, hold: onCore}.train(t, run)
	run = withIslands(run, 4, 30, 360)
	both, _ := crew{lan: l, hold: onCore, tabs: 1}.train(t, run)
	ratio := alone.WallSeconds / float64(alone.Steps) / (both.WallSeconds / float64(both.Steps))
	if t.Logf("with a tab: %.2f times the steps a second", ratio); ratio < 1.15 {
		t.Error("want at least 1.15")
	}
	checkPlan(t, run, both, nil, "--workers", "1", "--link", "100Mbit")
}

// halfCores returns a function that holds each device to half a core.
func halfCores(t *testing.T, devices int) func(int) []string {
	var dirs []string
	for i := range devices {
		dirs = append(dirs, controlGroup(t, "cpu", strconv.Itoa(i),
			map[string]string{"cpu.cfs_quota_us": "50000", "cpu.max": "50000 100000"}))
	}
	return func(device int) []string { return enterGroup(dirs[device]) }
}

func TestIslandsOnLinksLoRA(t *testing.T) {
	needLinks(t)
	run, _ := demo(t, "--lora", "3")
	run.Train.Batch, run.Train.Microbatch, run.Train.EvalEvery, run.Train.Keep, run.Data.Eval = 32, 2, 0, "last", 0
	l, half := newLAN(t, 2), halfCores(t, 4)
	l.limit("1gbit", 0, 1)
	alone, _ := crew{lan: l, hold: half}.train(t, run)
	for trust, want := range map[string]float64{"unchecked": 1.6, "twice": 1.3} {
		const inner, rounds = 2, 3
		run := withIslands(run, 16, inner, rounds*inner)
		run.Trust.Volunteers = trust
		r, traffic := crew{lan: l, hold: half, tabs: 3, volunteers: true}.train(t, run)
		ratio, each := laterSteps(alone)/laterSteps(r), float64(traffic)/3/(rounds-1)/1e6
		if t.Logf("%s: %.2f times one daemon; %.1f MB a round and tab", trust, ratio, each); ratio < want || each >= 10 {
			t.Errorf("want at least %v, and under 10 MB", want)
		}
		checkPlan(t, run, r, half(0), "--workers", "3", "--link", "1Gbit")
	}
}

// With more islands, each has a smaller batch and so fewer activations. The last run shows what the results alone take.
func TestIslandsOnLinksMemory(t *testing.T) {
	peak := func(islands, batch int) float64 {
		run := shakespeare(t)
		run.Model.Dim, run.Model.Depth, run.Model.Heads, run.Model.Context = 384, 6, 6, 256
		run.Train.Batch, run.Train.Microbatch, run.Data.Eval = batch, 1, 0
		r := runTestnet(t, testnet.Config{RunFile: withIslands(run, islands, 1, 3), Peers: 1})
		return float64(r.Peers[0].RSSPeakBytes) / (1 << 20)
	}
	two, eight, larger := peak(2, 8), peak(8, 8), peak(8, 32)
	t.Logf("peak memory: %.0f MiB with 2 islands, %.0f with 8, %.0f with 8 and four times the batch", two, eight, larger)
	if eight > 1.05*two {
		t.Error("want at most 5% more with 8 islands")
	}
}

// A daemon whose line would make the run slower than one peer becomes a worker, unless it is to keep the model.
func TestSlowLineOnlyComputes(t *testing.T) {
	tier.NeedFull(t)
	run := islandRun(1_000_000)
	run.Model.Dim, run.Model.Depth, run.Model.Heads, run.Train.Inner = 128, 4, 4, 2
	for _, flag := range variants("", "--out="+filepath.Join(t.TempDir(), "model")) {
		l := newLAN(t, 2)
		l.limit("2mbit", 1)
		up := l.start(0, "up", writeRun(t, run), "--peers", "2", "--cores", "1", "--page", "none", "--out", "none")
		slow := l.start(1, strings.Fields("join --cores 1 "+up.line(t, "shoal:")+" "+flag)...)
		if flag != "" {
			slow.says(t, "it stays a site")
			continue
		}
		slow.says(t, "from now on it only computes")
		up.says(t, "its line is too slow")
		slow.says(t, "computing islands for peer")
		slow.line(t, "step ")
	}
}
