package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/testing/tier"
	"shoal/kernel/cuda/testdriver"
	"shoal/report"
	"shoal/testnet"
)

// One GPU peer and two CPU peers end with the same hash as one CPU, even if the GPU's shards are offloaded.
func TestGPUPeer(t *testing.T) {
	tier.NeedFull(t)
	run := smallRun(6)
	run.Model.Image, run.Model.Depth, run.Data.Eval = 14, 2, 10
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	for _, offload := range []string{"none", "cpu"} {
		run.Mesh.Offload = offload
		r := runTestnet(t, testnet.Config{RunFile: run, Peers: 3, Devices: map[int]string{1: "cuda"}})
		backends := map[string]int{}
		for _, p := range r.Peers {
			device, _, _ := strings.Cut(p.Backend, "/")
			backends[device]++
		}
		if !maps.Equal(backends, map[string]int{"cuda": 1, "cpu": 2}) ||
			slices.ContainsFunc(r.Peers, func(p report.Peer) bool { return p.Samples == 0 }) {
			t.Errorf("offload %s: peers compute on %v", offload, backends)
		}
		if r.StateHash != want {
			t.Errorf("offload %s: state hash %s, want %s as on one CPU", offload, r.StateHash, want)
		}
	}
}

// A peer whose GPU disappears exits with a one-line error. The others finish with the right hash.
func TestGPUVanishes(t *testing.T) {
	tier.NeedFull(t)
	run := smallRun(100)
	run.Model.Image, run.Model.Depth, run.Data.Eval = 14, 2, 10
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	t.Setenv("SHOAL_TESTDRIVER", "launch=1100:719")
	up := startProgram(t, "up", writeRun(t, run), "--peers", "3", "--device", "cpu", "--listen", "127.0.0.1:0")
	link := up.line(t, "shoal:")
	other := startProgram(t, "join", link, "--device", "cpu", "--listen", "127.0.0.1:0")
	gpu := startProgram(t, "join", link, "--listen", "127.0.0.1:0") // auto
	gpu.line(t, "computing on GPU 0, test driver")
	if code := gpu.end(t, patient); code != exitFailed || strings.Count(gpu.stderr.String(), "shoal: ") != 1 ||
		!strings.Contains(gpu.stderr.String(), "shoal: cuda: GPU 0, test driver: ") {
		t.Errorf("without its GPU the peer ends with exit code %d and %q", code, gpu.stderr)
	}
	for _, p := range []*program{up, other} {
		hash := p.line(t, "state hash  ")
		if code := p.end(t, patient); code != exitOK || !strings.HasSuffix(hash, want) {
			t.Errorf("a peer that is left ends with exit code %d, %q, want %s; stderr %q", code, hash, want, p.stderr)
		}
	}
}

// An unusable GPU is an error with --device cuda. By default the peer falls back to the processor and says why.
func TestUselessGPU(t *testing.T) {
	tier.NeedFull(t)
	file := writeRun(t, smallRun(2))
	for _, c := range []struct {
		want, settings string
	}{
		{"48.8 KiB of its memory is free, and the run needs at least ", "memory=50000"},
		{"its results differ from the processor's in elementwise ops: ", "short=relu_backward"},
		{"its results differ from the processor's in matrix products: ", "short=matmul_tn_large"},
		{"its results differ from the processor's in matrix products with subnormal numbers: ", "flush=matmul_nn_medium"},
	} {
		t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
		t.Setenv("SHOAL_TESTDRIVER", c.settings)
		model := filepath.Join(t.TempDir(), "model")
		auto := startProgram(t, "up", file, "--listen", "127.0.0.1:0", "--out", model)
		if line := auto.line(t, "computing on the processor"); !strings.Contains(line, c.want) {
			t.Errorf("auto says %q, want %q", line, c.want)
		}
		if code := auto.end(t, patient); code != exitOK {
			t.Errorf("auto ends with exit code %d, %s", code, auto.stderr)
		}
		eval := startProgram(t, "eval", model)
		if code := eval.end(t, patient); code != exitOK || !strings.Contains(eval.stderr.String(), c.want) {
			t.Errorf("eval ends with exit code %d, %q, want %q", code, eval.stderr, c.want)
		}
		asked := startProgram(t, "up", file, "--device", "cuda", "--listen", "127.0.0.1:0")
		if code := asked.end(t, patient); code != exitWrongInput ||
			!strings.Contains(asked.stderr.String(), "shoal: --device: GPU 0, test driver: "+c.want) {
			t.Errorf("--device cuda ends with exit code %d, %q", code, asked.stderr)
		}
	}
}

// `shoal devices` shows each GPU or why it is unusable, and the driver's path or why it failed to load.
func TestDevicesWithGPU(t *testing.T) {
	tier.NeedFull(t)
	driver := testdriver.Build(t)
	damaged := t.TempDir()
	if err := os.WriteFile(filepath.Join(damaged, "libcuda.so.1"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		folder, settings string
		want             []string
	}{
		{driver, "devices=2 capability=52", []string{"cuda:0   can't be used", "cuda:1   cuda/exact ",
			"compute capability 5.2, the kernels need 6.0", driver + "/libcuda.so.1"}},
		{driver, "short=matmul_nn_large", []string{"cuda:0   can't be used", "its results differ"}},
		{damaged, "", []string{"libcuda.so.1: file too short"}},
	} {
		t.Setenv("LD_LIBRARY_PATH", c.folder)
		t.Setenv("SHOAL_TESTDRIVER", c.settings)
		out, err := exec.Command(self(t), "devices").CombinedOutput()
		text := strings.Join(strings.Fields(string(out)), " ") // undo line wrapping
		for _, want := range c.want {
			if err != nil || !strings.Contains(text, strings.Join(strings.Fields(want), " ")) {
				t.Errorf("%v, want %q in:\n%s", err, want, out)
			}
		}
	}
}

// A peer that offers more memory than its GPU has gets no more of the model than fits there.
func TestGPUOffersWhatItHas(t *testing.T) {
	tier.NeedFull(t)
	run := smallRun(2)
	run.Model.Image, run.Model.Dim, run.Model.Depth, run.Train.Batch, run.Mesh.Backups, run.Data.Eval = 14, 64, 12, 8, 0, 0
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	t.Setenv("SHOAL_TESTDRIVER", "memory=13000000")
	up := startProgram(t, "up", writeRun(t, run), "--peers", "2", "--device", "cpu", "--memory", "12MiB",
		"--listen", "127.0.0.1:0")
	gpu := startProgram(t, "join", up.line(t, "shoal:"), "--device", "cuda", "--memory", "8GiB", "--listen", "127.0.0.1:0")
	for _, p := range []*program{up, gpu} {
		if code := p.end(t, patient); code != exitOK {
			t.Errorf("a peer ends with exit code %d, %s", code, p.stderr)
		}
	}
}

// A peer takes the first usable GPU that no other peer has, even if several machines share a home folder.
func TestSeveralGPUs(t *testing.T) {
	tier.NeedFull(t)
	file := writeRun(t, smallRun(2))
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for _, c := range []struct{ settings, want string }{
		{"devices=2 capability=52", "computing on GPU 1, test driver"},
		{"devices=2 capability=52", "the kernels need 6.0 or higher: use a GTX 10 or later; another peer, process "},
		{"devices=2 capability=52 machine=2", "computing on GPU 1, test driver"},
	} {
		t.Setenv("SHOAL_TESTDRIVER", c.settings)
		up := startProgram(t, "up", file, "--peers", "2", "--listen", "127.0.0.1:0") // holds its GPU while it waits
		if line := up.line(t, "computing on "); !strings.Contains(line, c.want) {
			t.Errorf("%s: %q, want %q", c.settings, line, c.want)
		}
	}
}

// A GPU may multiply in bf16 if the run need not be exact. Its copies of the shards must still match the other peers'
// copies, which the audit checks after each step.
func TestFastGPUPeer(t *testing.T) {
	tier.NeedFull(t)
	run := smallRun(6)
	run.Model.Image, run.Model.Depth, run.Data.Eval = 14, 2, 10
	run.Precision.Exact, run.Precision.Compute, run.Mesh.AuditEvery = false, "bf16", 1
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	r := runTestnet(t, testnet.Config{RunFile: run, Peers: 3, Devices: map[int]string{1: "cuda"}})
	if !slices.ContainsFunc(r.Peers, func(p report.Peer) bool { return p.Backend == "cuda/fast" }) || r.Warning() == "" {
		t.Errorf("%+v, warning %q", r.Peers, r.Warning())
	}
}

// upWithGPU trains with a GPU that has these settings, and returns the output.
func upWithGPU(t *testing.T, file, settings string) string {
	t.Helper()
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	t.Setenv("SHOAL_TESTDRIVER", settings)
	up := exec.CommandContext(t.Context(), self(t), "up", file, "--out", "none", "--listen", "127.0.0.1:0")
	out, err := up.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v", settings, err)
	}
	return string(out)
}

// A GTX 10 and a T4 end with the README's hash.
func TestOldGPUsTrain(t *testing.T) {
	tier.NeedLong(t)
	for _, card := range []string{"capability=61", "capability=75"} {
		out := upWithGPU(t, "../../../examples/small.yaml", card)
		if !strings.Contains(out, "computing on GPU 0") || !strings.Contains(out, "state hash  0240510e3bbe95d36ca54b57") {
			t.Errorf("%s:\n%s", card, out)
		}
	}
}

// Whatever the size of its GPU, a peer trains to the same hash. This run's activations are as large as its state, so
// some GPUs turn out to be too small only during the first step.
func TestGPUOfAnySize(t *testing.T) {
	tier.NeedFull(t)
	run, err := shoal.ParseRunFile([]byte(`
model: {type: llama, vocab: 256, context: 128, dim: 64, depth: 4, heads: 2, hidden: 192}
data: {source: text, path: ../../../examples/harbour.txt, eval: 2}
train: {steps: 2, batch: 4, microbatch: 4, lr: 2e-3, seed: 1}`))
	if err != nil {
		t.Fatal(err)
	}
	if run.Data.Path, err = filepath.Abs(run.Data.Path); err != nil {
		t.Fatal(err)
	}
	file, want := writeRun(t, &run), runTestnet(t, testnet.Config{RunFile: &run, Peers: 1}).StateHash
	says := map[int]string{1: "the run needs at least", 4: "is full", 6: "the shards stay in main memory", 7: "is full"}
	for _, size := range variants(4, 1, 2, 3, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16) {
		out := upWithGPU(t, file, fmt.Sprint("memory=", size<<20))
		if !strings.Contains(out, "state hash  "+want) || !strings.Contains(out, says[size]) ||
			(size == 6 || size > 7) && strings.Contains(out, "on the processor") {
			t.Errorf("%d MiB: want %q and the hash %s:\n%s", size, says[size], want, out)
		}
	}
}
