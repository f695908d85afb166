package e2e

import (
	"strings"
	"testing"

	"shoal"
	"shoal/internal/testing/reftest"
	"shoal/internal/testing/tier"
	"shoal/kernel/cuda/testdriver"
	"shoal/testnet"
)

// newFamilies are the tiny models that have windows, YaRN, or layers beyond Llama's.
var newFamilies = []string{"qwen3-yarn", "mistral", "gemma3", "phi3", "phi4", "smollm3", "granite"}

// Each family has one hash on every CPU path, in a tab and on a GPU. The chats are longer than the windows, and than a
// group of rows in attention.
func TestFamiliesHaveOneHash(t *testing.T) {
	tier.NeedLong(t)
	needBrowser(t)
	t.Setenv("LD_LIBRARY_PATH", testdriver.Build(t))
	chats := chatLine("hi", "Ahoy there.") + chatLine("who", strings.Repeat("A small boat. ", 7))
	chats = "chat:" + saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chats, 10))
	for _, name := range newFamilies {
		t.Run(name, func(t *testing.T) {
			run := adapterRun(t, downloaded(t, name), "nf4", 2)
			run.Data.Path, run.Data.Eval = strings.TrimPrefix(chats, "chat:"), 1
			// In the first step a peer counts as at most four times as slow as the fastest. So from nine microbatches on,
			// even a tab that is still compiling gets one.
			run.Train.Batch, run.Train.Microbatch, run.Mesh.Standby = 12, 1, "never"
			whole := *run
			whole.LoRA = shoal.RunFile{}.LoRA
			for _, run := range []*shoal.RunFile{&whole, run} {
				want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1, Kernel: "generic"}).StateHash
				r := runTestnet(t, testnet.Config{RunFile: run, Peers: 2, Browsers: 1, Dist: dist(t),
					Devices: map[int]string{2: "cuda"}})
				for _, p := range r.Peers {
					if p.Samples == 0 {
						t.Errorf("%s has computed nothing", p.Backend)
					}
				}
				if r.StateHash != want || len(r.Peers) != 3 {
					t.Errorf("rank %d: state hash %s, want %s; %+v", run.LoRA.Rank, r.StateHash, want, r.Peers)
				}
			}
		})
	}
}

// No family needs a setting that the user doesn't know, and the printed commands fit the model.
func TestFamiliesNeedNoSettings(t *testing.T) {
	tier.NeedFull(t)
	chat := strings.Replace(chatLine("hi", "Ahoy there."), "Go.", `Go.\nNow.`, 1)
	chats := saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chat, 20))
	for _, name := range newFamilies {
		run, out := initFrom(t, downloaded(t, name), "--data", chats, "--steps", "1"), t.TempDir()
		if name != "gemma3" {
			continue
		}
		upAlone(t, run, "--out", out)
		said := shoalOut(t, "export", out, "--gguf", "--out", t.TempDir())
		if !strings.Contains(said, `-sys 'Go.\nNow.'`) || strings.Contains(said, "ollama create") {
			t.Errorf("for a Gemma that ollama would get wrong, export says %s", said)
		}
	}
}

func TestReferenceFamiliesInPeft(t *testing.T) {
	reftest.Program(t, "python") // skip before training
	data := "chat:" + saveAs(t, t.TempDir(), "b.jsonl", chatLine("hi", "Ahoy there.")+chatLine("who", "A small boat."))
	var all []adapted
	for _, name := range newFamilies {
		a := adapted{downloaded(t, name), t.TempDir(), t.TempDir()}
		upAlone(t, adapterRun(t, a.base, "fp32", 20), "--out", a.adapter)
		shoalOut(t, "merge", a.base, a.adapter, "--out", a.whole)
		all = append(all, a)
	}
	checkAllInPeft(t, data, all...)
}
