//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"shoal"
	"shoal/internal/testing/reftest"
	"shoal/internal/testing/speed"
)

// demo returns the README's LoRA run, and the folder of its base.
func demo(t *testing.T, flag, steps string) (run *shoal.RunFile, base string) {
	base = reftest.Model(t, "SmolLM2-135M-Instruct")
	return initFrom(t, base, "--data", logChats, flag, "--steps", steps), base
}

func TestReferenceLoRADemo(t *testing.T) {
	run, base := demo(t, "--lora", "16")
	tuned, whole := t.TempDir(), t.TempDir()
	r := upAlone(t, run, "--out", tuned, "--cores", "2")
	lines, err := os.ReadFile("../../../examples/log-held.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	held := "chat:" + saveAs(t, t.TempDir(), "held.jsonl", strings.Join(strings.SplitAfter(string(lines), "\n")[:8], ""))
	before := evalLoss(t, base, "--data", held, "--other-data")
	after := evalLoss(t, base, "--adapter", tuned, "--data", held, "--other-data")
	wrong, right := rightAnswers(t, base, 12), rightAnswers(t, base, 12, "--adapter", tuned)
	t.Logf("loss on unseen ships from %.4f to %.4f; right answers from %d to %d of 12; the run's held-out loss is %.4f",
		before, after, wrong, right, r.Eval.Loss)
	if !(after <= 0.07) || wrong > 0 || right < 8 {
		t.Error("want a loss of at most 0.07, no right answer before, and at least 8 after")
	}
	shoalOut(t, "merge", base, tuned, "--out", whole)
	checkInPeft(t, held, base, tuned, whole)
}

func TestReferenceLoRADemoPowerCut(t *testing.T) {
	run, _ := demo(t, "--lora", "16")
	powerCut(t, run, upAlone(t, run, "--cores", "2").StateHash, "--save-every=5s")
}

// checkInPeft checks that peft loads an adapter, and transformers the merged model, without a warning and with the loss
// that Shoal computes.
func checkInPeft(t *testing.T, data, base, adapter, whole string) {
	t.Helper()
	checkAllInPeft(t, data, adapted{base, adapter, whole})
}

type adapted struct{ base, adapter, whole string }

// checkAllInPeft starts Python only once.
func checkAllInPeft(t *testing.T, data string, all ...adapted) {
	t.Helper()
	var args []string
	for _, a := range all {
		args = append(args, a.base+"+"+a.adapter, data, a.whole, data)
	}
	results := json.NewDecoder(bytes.NewReader(reftest.Python(t, "use_folder.py", args...)))
	for _, a := range all {
		t.Log(filepath.Base(a.base))
		compareWithPeft(t, results, evalLoss(t, a.base, "--adapter", a.adapter, "--data", data, "--other-data"))
	}
}

func compareWithPeft(t *testing.T, results *json.Decoder, loss float64) {
	t.Helper()
	for _, name := range []string{"the adapter in peft", "the merged model in transformers"} {
		var theirs struct {
			Loss     float64
			Warnings []string
		}
		if err := results.Decode(&theirs); err != nil {
			t.Fatal(err)
		}
		t.Logf("loss %.4f; %s: %+v", loss, name, theirs)
		if !(math.Abs(loss-theirs.Loss) < 2e-4) || len(theirs.Warnings) > 0 {
			t.Errorf("%s disagrees or complains", name)
		}
	}
}

func TestReferenceTinyAdapters(t *testing.T) {
	reftest.Program(t, "python") // skip before training
	data := "chat:" + saveAs(t, t.TempDir(), "b.jsonl", chatLine("hi", "Ahoy there.")+chatLine("who", "A small boat."))
	for _, name := range []string{"gpt2", "qwen3"} {
		base, ours, theirs := downloaded(t, name), t.TempDir(), t.TempDir()
		saveAs(t, base, "chat_template.jinja", "{% for m in messages %}{{ m.role }}: {{ m.content }}{{ eos_token }}"+
			"{% endfor %}{% if add_generation_prompt %}assistant:{% endif %}")
		upAlone(t, adapterRun(t, base, "fp32", 20), "--out", ours)
		reftest.Python(t, "make_adapter.py", base, theirs)
		for _, adapter := range []string{ours, theirs} {
			whole := t.TempDir()
			shoalOut(t, "merge", base, adapter, "--out", whole)
			checkInPeft(t, data, base, adapter, whole)
		}
	}
}

func TestReferenceLoRAOneHash(t *testing.T) {
	speed.Mark(t)
	for _, flag := range []string{"--lora", "--qlora"} {
		t.Run(flag, func(t *testing.T) { oneHashFrom(t, reftest.Model(t, "SmolLM2-135M-Instruct"), 2, flag) })
	}
}

// Steps 3 and 4 have neither retries nor downloads. They are measured within one run, because the traffic of the first
// steps depends on who is fast enough to get work.
func TestReferenceLoRATraffic(t *testing.T) {
	for _, c := range []struct {
		targets, reduce string
		limit           int64
	}{{"all-linear", "fixed32", 15e6}, {"q_proj v_proj", "fixed16", 2e6}} {
		run, base := demo(t, "--lora", "4")
		run.LoRA.Targets, run.Precision.Reduce = c.targets, c.reduce
		run.Mesh.Backups, run.Mesh.Standby, run.Data.Eval, run.Train.EvalEvery = 0, "never", 1, 0
		var received [3][5]int64 // by peer and step
		var peers sync.WaitGroup
		start := func(i int, cfg shoal.Config) {
			var live *shoal.Live
			cfg.From, cfg.Cache, cfg.Cores, cfg.Listen = base, "none", 1, []string{"127.0.0.1:0"}
			cfg.OnLive = func(l *shoal.Live) { live = l }
			cfg.Progress = func(p shoal.Progress) {
				for _, class := range live.Status().Traffic {
					if p.Phase == shoal.Training {
						received[i][p.Step] += class.Received
					}
				}
			}
			peers.Go(func() {
				if _, err := shoal.Run(t.Context(), cfg); err != nil {
					t.Error(err)
				}
			})
		}
		start(0, shoal.Config{RunFile: run, Peers: 3, OnLink: func(link string) {
			start(1, shoal.Config{Link: link})
			start(2, shoal.Config{Link: link})
		}})
		peers.Wait()
		var perStep int64
		for _, steps := range received {
			perStep = max(perStep, (steps[4]-steps[2])/2)
		}
		t.Logf("%s, %s: a peer receives %.2f MB in each step", c.targets, c.reduce, float64(perStep)/1e6)
		if perStep > c.limit || perStep < c.limit/2 {
			t.Errorf("want between half of %d bytes and all of it", c.limit)
		}
	}
}
