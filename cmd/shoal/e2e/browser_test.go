//go:build unix

package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/internal/buildwasm"
	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/report"
	"shoal/testnet"
)

// needBrowser skips the test if Chromium is missing.
func needBrowser(t *testing.T) {
	t.Helper()
	tier.NeedFull(t)
	browsertest.NeedChromium(t)
}

// builtPeer is the browser peer, built once for all tests because the embedded one may be stale. TestMain removes it.
var builtPeer struct {
	once sync.Once
	dir  string
	err  error
}

func dist(t *testing.T) string {
	t.Helper()
	b := &builtPeer
	b.once.Do(func() {
		if b.dir, b.err = os.MkdirTemp("", "shoal-test-dist-"); b.err == nil {
			_, _, b.err = buildwasm.Build(context.Background(), b.dir, buildwasm.Gzip(gzip.BestSpeed))
		}
	})
	if b.err != nil {
		t.Fatal(b.err)
	}
	return b.dir
}

// tabsRun returns a run in which computation takes longer than communication, even in a tab.
func tabsRun(steps int) *shoal.RunFile {
	r := smallRun(steps)
	r.Model.Patch, r.Model.Dim, r.Model.Depth, r.Model.Heads = 4, 64, 4, 4
	r.Train.Batch, r.Train.Microbatch = 64, 4
	return r
}

// gptRun returns a run of a small language model.
func gptRun(steps int) *shoal.RunFile {
	r := smallRun(steps)
	r.SetModel("gpt")
	r.SetSource("text")
	r.Data.Path, r.Data.Eval = "../../../examples/harbour.txt", 0
	r.Model.Vocab, r.Model.Context, r.Model.Dim, r.Model.Depth, r.Model.Heads = 256, 64, 64, 4, 4
	r.Train.Batch, r.Train.Microbatch = 64, 4
	return r
}

// checkTabs checks that every tab held a part of the model and computed, or the hash would say nothing about tabs.
// Callers make sure of that on any machine: at first a peer counts as at most four times slower than the quickest, so
// 16 microbatches are enough. How much a tab computes depends on speed: the long tier wants 5% of the samples.
func checkTabs(t *testing.T, r *shoal.Report, tabs int) {
	t.Helper()
	var all int64
	for _, p := range r.Peers {
		all += p.Samples
	}
	found := 0
	for _, p := range r.Peers {
		t.Logf("rank %d: %s, %s, owns %d parameters, %.1f%% of the samples",
			p.Rank, p.Kind, p.Backend, p.ParametersOwned, 100*float64(p.Samples)/float64(all))
		if p.Kind != "browser" {
			continue
		}
		found++
		// A tab that is starved of the processor is lost, as it should be. Its row then counts only from its return.
		idle, lost := p.ParametersOwned == 0 || p.Samples == 0, lostAfterAStep(r.Views, p.PeerID)
		speed.Limit(t, !idle, "a tab ends with no shard or no sample; views %+v", r.Views)
		if !strings.HasPrefix(p.Backend, "wasm/") || idle && !lost {
			t.Errorf("a tab computes with %s, owns %d parameters, and did %d samples; views %+v",
				p.Backend, p.ParametersOwned, p.Samples, r.Views)
		}
		if tier.Long() {
			speed.Limit(t, 20*p.Samples >= all, "a tab did %d of %d samples, want at least 5%%", p.Samples, all)
		}
	}
	if found != tabs {
		t.Errorf("%d tabs, want %d", found, tabs)
	}
}

// lostAfterAStep reports whether a peer was in the first view, and was out of one after a step had been committed.
func lostAfterAStep(views []report.View, peer string) bool {
	i := slices.IndexFunc(views, func(v report.View) bool { return !slices.Contains(v.Members, peer) })
	return i > 0 && views[i].Step > views[0].Step
}

// Daemons and tabs in any mixture end with the same bits as daemons alone.
func TestTabsEndWithOneHash(t *testing.T) {
	speed.Mark(t)
	needBrowser(t)
	steps := 10
	if tier.Long() {
		steps = 60
	}
	for _, m := range []struct {
		name string
		run  *shoal.RunFile
	}{{"vit", tabsRun(steps)}, {"gpt", gptRun(steps)}} {
		if !tier.Long() && m.name == "vit" { // TestTabKilled covers the vision transformer
			continue
		}
		want := runTestnet(t, testnet.Config{RunFile: m.run, Peers: 3}).StateHash
		for _, n := range []struct{ daemons, tabs int }{{1, 3}, {2, 2}} {
			if !tier.Long() && n.daemons > 1 {
				continue
			}
			t.Run(m.name, func(t *testing.T) {
				r := runTestnet(t, testnet.Config{RunFile: m.run, Peers: n.daemons, Browsers: n.tabs, Dist: dist(t)})
				if r.StateHash != want {
					t.Errorf("%d daemons and %d tabs: state hash %s, daemons alone %s", n.daemons, n.tabs, r.StateHash, want)
				}
				t.Logf("%d daemons and %d tabs: %.1f s", n.daemons, n.tabs, r.WallSeconds)
				checkTabs(t, r, n.tabs)
			})
		}
	}
}

// Killing a tab loses no step.
func TestTabKilled(t *testing.T) {
	needBrowser(t)
	run := smallRun(40)
	want := undisturbed(t, 40)
	r := runTestnet(t, testnet.Config{RunFile: run, Peers: 2, Browsers: 2, Dist: dist(t),
		Faults: faultsOf(t, "kill 3@step:10:backward", "kill 4@step:20:ready")})
	if r.StateHash != want {
		t.Errorf("state hash %s, undisturbed %s", r.StateHash, want)
	}
	if len(r.Faults) != 2 || len(r.Peers) != 2 {
		t.Errorf("%d faults, %d peers at the end, want 2 and 2", len(r.Faults), len(r.Peers))
	}
	for _, f := range r.Faults {
		t.Logf("killed at %s of step %d: the next commit after %.0f ms, %d steps lost, %d samples lost",
			f.Phase, f.Step, float64(f.NextCommitMS), f.StepsLost, f.SamplesLost)
		if f.StepsLost != 0 || f.SamplesLost != 0 {
			t.Errorf("the kill of peer %d cost %d steps and %d samples", f.Peer, f.StepsLost, f.SamplesLost)
		}
	}
}

// A tab whose machine sleeps for a minute joins again.
func TestTabStoppedForLong(t *testing.T) {
	needBrowser(t)
	tier.NeedLong(t)
	up := startProgram(t, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--listen", "127.0.0.1:0",
		"--page", "none")
	link := up.line(t, "shoal:")
	startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	up.line(t, "step ")
	tab := startTab(t, link)
	up.says(t, "3 peers now")
	tab.tabStep(t)
	group := -tab.cmd.Process.Pid
	if err := syscall.Kill(group, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	awake := time.After(time.Minute)
	up.says(t, "2 peers now")
	<-awake
	if err := syscall.Kill(group, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	tab.says(t, "joining again as a newcomer")
	up.says(t, "3 peers now")
	tab.tabStep(t)
}

// startTab starts a headless browser whose tab joins by link. front is an optional command prefix, such as `ip netns
// exec`. The tab exits when its standard input closes.
func startTab(t *testing.T, link string, front ...string) (tab *program) {
	t.Helper()
	profile, err := os.MkdirTemp("", "shoal-test-tab-")
	if err != nil {
		t.Fatal(err)
	}
	in, hold, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		hold.Close()
		if tab != nil {
			_ = syscall.Kill(-tab.cmd.Process.Pid, syscall.SIGKILL)
		}
		os.RemoveAll(profile) // may fail: the browser outlives the tab briefly and may still write
	})
	defer in.Close()
	line := append(front, self(t), "tab", link, "--dist", dist(t), "--memory", "256MiB", "--cores", "1",
		"--profile", profile)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Stdin = in
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the browser's processes are in its group
	tab = begin(t, cmd)
	return tab
}

// tabStep waits until a tab says that it has committed a step, and returns its number.
func (p *program) tabStep(t *testing.T) int {
	t.Helper()
	line := p.line(t, `{"step"`)
	var e struct{ Step struct{ Step int } }
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		t.Fatalf("%v: %s", err, line)
	}
	return e.Step.Step
}

// The browser peer also runs in Node without a page. It trains and leaves gracefully.
func TestTabInNode(t *testing.T) {
	needBrowser(t)
	node := browsertest.NeedNode(t)
	script := nodeFolder(t)
	up := startProgram(t, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--listen", "127.0.0.1:0",
		"--page", "none")
	link := up.line(t, "shoal:")
	p := startCommand(t, node, script, link, "--cores", "1", "--memory", "256MiB", "--json")
	p.says(t, `"state":"computing"`)
	p.cmd.Process.Signal(syscall.SIGINT)
	p.says(t, `"state":"left"`)
	if code := p.end(t, patient); code != exitInterrupted {
		t.Errorf("exit code %d, stderr %q", code, p.stderr)
	}
	up.line(t, "step ") // the run continues
	bad := startCommand(t, node, script, "shoal:nonsense")
	if code := bad.end(t, patient); code != exitFailed || !strings.Contains(bad.stderr.String(), "not a usable link") {
		t.Errorf("with a bad link: exit code %d, stderr %q", code, bad.stderr)
	}
}

// nodeFolder sets up a folder for running the peer in Node and returns the script's path.
func nodeFolder(t *testing.T) (script string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"shoal-peer.mjs", "start.mjs"} {
		text, err := os.ReadFile(filepath.Join("../../../wasm/web", name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	kernel, err := filepath.Abs("../../../kernel/wasm")
	if err != nil {
		t.Fatal(err)
	}
	for name, at := range map[string]string{"dist": dist(t), "kernel": kernel} {
		if err := os.Symlink(at, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "shoal-peer.mjs")
}

// A tab stays in the run when the daemon whose link it used dies, and when that daemon comes back.
func TestTabOutlivesDaemon(t *testing.T) {
	tier.NeedLong(t)
	needBrowser(t)
	dist(t) // build before timing starts
	up := startProgram(t, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--listen", "127.0.0.1:0",
		"--page", "none")
	link := up.line(t, "shoal:")
	join := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	_, through, _ := strings.Cut(join.says(t, "shoal join "), "shoal join ")
	up.line(t, "step ")
	opened := time.Now()
	tab := startTab(t, strings.TrimSpace(through))
	tab.tabStep(t)
	t.Logf("the first step with the tab was committed %.1f s after the browser was started", time.Since(opened).Seconds())
	join.cmd.Process.Kill()
	up.says(t, "2 peers now")
	at := tab.tabStep(t)
	again := startProgram(t, "join", link, "--listen", "127.0.0.1:0")
	again.line(t, "step ")
	up.says(t, "3 peers now")
	for next := tab.tabStep(t); next <= at+20; next = tab.tabStep(t) {
	}
}

// A tab rejoins on its own after losing its network for a few seconds.
func TestTabCut(t *testing.T) {
	tier.NeedLong(t)
	needBrowser(t)
	l := newLAN(t, 3)
	up := l.start(0, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--page", "none")
	link := up.line(t, "shoal:")
	l.start(1, "join", link)
	up.line(t, "step ")
	tab := startTab(t, link, "ip", "netns", "exec", l.machines[2], "env")
	up.says(t, "3 peers now")
	tab.tabStep(t)
	l.unplug(2)
	back := time.After(5 * time.Second)
	up.says(t, "2 peers now")
	<-back
	l.plug(2)
	up.says(t, "3 peers now")
	tab.says(t, "joining again as a newcomer")
	tab.tabStep(t)
}

// A browser peer's memory stays flat over thousands of steps, while three other tabs join and are killed.
func TestTabMemory(t *testing.T) {
	needBrowser(t)
	tier.NeedLong(t)
	const steps = 3000
	node := browsertest.NeedNode(t)
	file := writeRun(t, smallRun(steps))
	script := nodeFolder(t)
	want := undisturbed(t, steps)
	up := startProgram(t, "up", file, "--peers", "3", "--listen", "127.0.0.1:0", "--page", "none", "--slow", "20")
	link := up.line(t, "shoal:")
	second := startProgram(t, "join", link, "--listen", "127.0.0.1:0", "--slow", "20")
	p := startCommand(t, node, script, link, "--cores", "1", "--memory", "256MiB", "--json")
	// until reads the peer's output up to step n. It returns the peak bytes, because usage varies within a step.
	until := func(n int) (program, tensors int64) {
		t.Helper()
		p.find(t, fmt.Sprintf("is step %d or later", n), func(line string) bool {
			var m struct {
				Type            string
				Step            int
				Program, Memory int64
			}
			if json.Unmarshal([]byte(line), &m) != nil {
				return false
			}
			if m.Type == "usage" {
				program, tensors = max(program, m.Program), max(tensors, m.Memory)
			}
			return m.Type == "progress" && m.Step >= n
		})
		return program, tensors
	}
	until(100)
	program, tensors := until(steps / 3)
	for i := range 3 {
		tab := startTab(t, link)
		tab.tabStep(t)
		syscall.Kill(-tab.cmd.Process.Pid, syscall.SIGKILL)
		<-tab.exited
		until(steps/3 + (i+1)*steps/9)
	}
	program2, tensors2 := until(steps - 100)
	t.Logf("program %.1f MiB, later %.1f; tensors %.2f MiB, later %.2f",
		float64(program)/(1<<20), float64(program2)/(1<<20), float64(tensors)/(1<<20), float64(tensors2)/(1<<20))
	if program == 0 || tensors == 0 || program2 > program+program/4 || tensors2 > 2*tensors {
		t.Errorf("the program has %d bytes after %d, its tensors %d after %d", program2, program, tensors2, tensors)
	}
	ends(t, want, up, second)
}

// `up` serves the page and prints its URL with the link as the fragment. Only clients with the secret can see the run.
// That holds also if the browser peer is not embedded.
func TestPage(t *testing.T) {
	tier.NeedFull(t)
	file := writeRun(t, smallRun(1_000_000))
	up := startProgram(t, "up", file, "--listen", "127.0.0.1:0", "--page", "127.0.0.1:0")
	link := up.line(t, "shoal:")
	_, address, _ := strings.Cut(up.says(t, "in a browser: "), "in a browser: ")
	url, fragment, _ := strings.Cut(address, "#")
	l, err := peer.ParseLink(link)
	if err != nil || fragment != l.Code() || !strings.HasPrefix(url, "http://127.0.0.1:") {
		t.Fatalf("the page is at %s, the link is %s (%v)", address, link, err)
	}
	watch := strings.Fields(up.says(t, "to watch only"))[3]
	up.line(t, "step ")
	startProgram(t, "join", watch).refused(t, "for watching only")
	startProgram(t, "join", url+"#aaaa-bbbb-cccc-dddd").refused(t, "doesn't know this code")
	if code, text := askPage(t, url, ""); code != http.StatusOK || !strings.HasPrefix(text, "<!doctype html>") {
		t.Errorf("the page: %d, %.100s", code, text)
	}
	code, text := askPage(t, url+"run.json", page.Authorization("another secret"))
	if code != http.StatusUnauthorized || strings.Contains(text, l.Run) {
		t.Errorf("run.json with a wrong secret: %d, %.100s", code, text)
	}
	var about shoal.About
	code, text = askPage(t, url+"run.json", page.Authorization(l.Secret))
	if err := json.Unmarshal([]byte(text), &about); err != nil || code != http.StatusOK {
		t.Fatalf("run.json: %d, %v, %.100s", code, err, text)
	}
	if r := about.Run; r.ID != l.Run || r.Steps != 1_000_000 || r.Parameters == 0 || r.Data != "digits" ||
		about.Status.Step == 0 || len(about.Losses) == 0 || about.PeersSeen != 1 {
		t.Errorf("run.json has %+v, step %d, %d losses, %d peers seen",
			r, about.Status.Step, len(about.Losses), about.PeersSeen)
	}
	if fresh, err := peer.ParseLink(about.Link); err != nil || fresh.Peer != l.Peer || fresh.Secret != l.Secret ||
		len(fresh.Addrs) == 0 {
		t.Errorf("run.json has the link %q (%v)", about.Link, err)
	}
	if j := about.Joining; j.ParameterBytes != 4*about.Run.Parameters/2 || j.DownloadBytes != 12*about.Run.Parameters ||
		j.MemoryBytes < j.DownloadBytes {
		t.Errorf("joining: %+v of %d parameters", j, about.Run.Parameters)
	}
	startProgram(t, "join", address, "--listen", "127.0.0.1:0").line(t, "step ")
}

// A program without the browser's peer builds it in a checkout, while it already serves the page.
func TestPageBuildsThePeer(t *testing.T) {
	tier.NeedLong(t)
	h, err := page.NewHandler(page.Config{Dist: os.DirFS(t.TempDir())})
	if err != nil {
		t.Fatal(err)
	}
	stop, err := h.BuildPeer(func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	s := httptest.NewServer(h)
	defer s.Close()
	for range time.Tick(200 * time.Millisecond) {
		if _, text := askPage(t, s.URL+"/program.json", ""); !strings.Contains(text, `"building":true`) {
			break
		}
	}
	if code, text := askPage(t, s.URL+"/dist/build.mjs", ""); !h.CanJoin() || !strings.Contains(text, ".wasm") {
		t.Errorf("after the build: %d, %s", code, text)
	}
}

// A tab stores no files, so it must not complain when the run is stopped and saved.
func TestTabsOfStoppedRun(t *testing.T) {
	needBrowser(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	dir := filepath.Join(t.TempDir(), "kept")
	var said bytes.Buffer
	_, err := testnet.Run(ctx,
		testnet.Config{RunFile: smallRun(10000), Peers: 1, Browsers: 1, Dist: dist(t), Verbose: &said,
			PauseFolder: func() (string, error) { return dir, nil },
			Progress: func(p shoal.Progress) {
				if p.Step == 3 {
					stop()
				}
			}})
	var paused *shoal.PausedError
	if !errors.As(err, &paused) || paused.Dir != dir || paused.Err != nil {
		t.Errorf("the run ended with %v", err)
	}
	for line := range strings.Lines(said.String()) {
		if strings.Contains(line, "saved") || strings.Contains(line, "shoal: ") {
			t.Error(line)
		}
	}
}

// A tab would slow a small run down, so it is on standby from the start and holds no shards.
func TestTabStandsBy(t *testing.T) {
	speed.Mark(t)
	needBrowser(t)
	want := runTestnet(t, testnet.Config{RunFile: smallRun(40), Peers: 1}).StateHash
	run := smallRun(40)
	run.Mesh.Standby = "auto"
	r := runTestnet(t, testnet.Config{RunFile: run, Peers: 1, Browsers: 1, Dist: dist(t)})
	tab := r.Peers[1]
	if r.StateHash != want || tab.StandingBy && tab.ParametersOwned+tab.BackupBytes > 0 {
		t.Errorf("state %s, want %s; the tab: %+v", r.StateHash, want, tab)
	}
	speed.Limit(t, tab.StandingBy, "the tab doesn't stand by: %+v", tab)
}
