package modeldir

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/runfile"
)

// Each record of package family trains, saves, opens and evaluates. A language model also samples and takes an adapter.
func TestEveryFamily(t *testing.T) {
	for _, name := range family.Types() {
		t.Run(name, func(t *testing.T) {
			run, in := tinyRun(t, name)
			dir, trained := trainAndSave(t, run, in)
			m, err := Open(dir)
			check(t, err)
			defer m.Close()
			useModel(t, m, in, trained)
			if !strings.HasPrefix(m.Config.ModelType, "shoal-") {
				readAsOthersDo(t, dir, run.Model)
			}
			if !run.Model.Language() {
				return
			}

			in.From, run.Precision.Params = dir, "fp32"
			run.LoRA = runfile.LoRA{Rank: 2, Alpha: 4, Targets: runfile.AllLinear, Base: "fp32"}
			adapter, trained := trainAndSave(t, run, in)
			adapted, err := OpenWithAdapter(dir, adapter)
			check(t, err)
			defer adapted.Close()
			useModel(t, adapted, task.Inputs{Files: in.Files}, trained)
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tinyRun(t *testing.T, name string) (run runfile.Run, in task.Inputs) {
	keys, data := "patch: 14", "samples: 8"
	if family.TraitsOf(name).Language {
		keys, data, in.Files = "context: 8", "source: text", tasktest.WriteFiles(t, "text")
	}
	run, err := runfile.Parse([]byte("model: {type: " + name + ", dim: 8, depth: 1, heads: 2, " + keys + "}\n" +
		"data: {eval: 4, " + data + "}\ntrain: {steps: 3, batch: 2, lr: 0.02, warmup: 0}"))
	check(t, err)
	return run, in
}

func openCPU(t *testing.T) kernel.Device {
	dev, err := cpu.New(cpu.Config{Threads: 1})
	check(t, err)
	t.Cleanup(func() { dev.Close() })
	return dev
}

func trainAndSave(t *testing.T, run runfile.Run, in task.Inputs) (dir string, res *fsdp.Result) {
	full, err := task.New(t.Context(), run, in)
	check(t, err)
	defer full.Close()
	dir = t.TempDir()
	w, err := Create(dir, full)
	check(t, err)
	defer w.Abort()
	c := full.EngineConfig()
	c.Device, c.Export = openCPU(t), w.Add
	if run.LoRA.On() {
		check(t, full.LoadBase(t.Context(), 1<<30))
		c.Base = full.Base.On(c.Device)
	}
	solo, err := fsdp.NewSolo(c)
	check(t, err)
	defer solo.Close()
	res, err = solo.Finish(t.Context())
	check(t, err)
	check(t, w.Finish("00", res.StateHash))
	return dir, res
}

// useModel checks that the saved model has the held-out loss with which its run ended.
func useModel(t *testing.T, m *Model, in task.Inputs, trained *fsdp.Result) {
	full, _, err := m.OpenData(t.Context(), in, runfile.Data{})
	check(t, err)
	defer full.Close()
	got, err := m.Evaluate(t.Context(), &device.Device{Device: openCPU(t)}, full, Host{})
	check(t, err)
	tolerance := 0.0
	if m.adapter != nil { // it is merged into the weights, which rounds differently
		tolerance = 1e-5
	}
	if off := got.EvalLoss - trained.EvalLoss; got.EvalCount == 0 || !(max(off, -off) <= tolerance) {
		t.Errorf("the loss is %v on %d labels, but the run ended with %v", got.EvalLoss, got.EvalCount, trained.EvalLoss)
	}
	if m.run.Model.Language() {
		check(t, m.Sample(t.Context(), io.Discard, Sampling{Prompt: "The", Tokens: 2}))
	}
}

// readAsOthersDo checks that the standard keys of config.json alone describe the model.
func readAsOthersDo(t *testing.T, dir string, want runfile.Model) {
	files, err := pretrained.Companions(os.DirFS(dir))
	check(t, err)
	config, err := parseObject(files, pretrained.ConfigFile)
	check(t, err)
	delete(config, "shoal_run_file")
	other := t.TempDir()
	check(t, os.WriteFile(filepath.Join(other, pretrained.ConfigFile), config.encode(), 0o600))
	got, err := pretrained.Architecture(os.DirFS(other))
	check(t, err)
	check(t, want.CheckParent(got))
}
