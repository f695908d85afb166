//go:build unix

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"shoal"
	"shoal/internal/testing/hubtest"
	"shoal/internal/testing/reftest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

const tinyName = "owner/tiny"

var onLoopback = []string{"--listen", "127.0.0.1:0", "--page", "none", "--cores", "1"}

// tinyOnHub serves a tiny model, and moves to an empty folder that has chats.jsonl.
func tinyOnHub(t *testing.T) (h *hubtest.Hub, folder, commit string) {
	h, folder = hubtest.New(t), downloaded(t, "llama")
	saveAs(t, folder, "model.onnx", "not needed")
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	saveAs(t, ".", "chats.jsonl", strings.Repeat(chatLine("hi", "Ahoy there."), 20))
	return h, folder, h.PutFolder(tinyName, folder)
}

func wantRefusal(t *testing.T, want string, args ...string) {
	t.Helper()
	if code, _, stderr := command(t, args...); code != exitWrongInput || !strings.Contains(stderr, want) {
		t.Errorf("%q: exit code %d, %s\nwant %s", args, code, stderr, want)
	}
}

func upJSON(t *testing.T, args ...string) (r shoal.Report) {
	t.Helper()
	out := shoalOut(t, slices.Concat([]string{"up", "--json"}, args, onLoopback)...)
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestNameFetchesWhatIsNeeded(t *testing.T) {
	tier.NeedFull(t)
	h, folder, commit := tinyOnHub(t)
	shoalOut(t, "tokens", tinyName)
	shoalOut(t, "show", "chats.jsonl", "--from", tinyName)
	if out := shoalOut(t, "plan", "--data", "chats.jsonl", "--from", tinyName); strings.Contains(out, "can't start") {
		t.Error(out)
	}
	if sent, _ := h.Sent(); sent["model.safetensors"]+sent["model.onnx"] > 0 || sent["tokenizer.json"] == 0 {
		t.Errorf("the hub has sent %v", sent)
	}
	run := initFrom(t, tinyName, "--data", "chats.jsonl", "--steps", "2")
	if sent, _ := h.Sent(); len(sent) != 1 || run.Model.From != tinyName+"@"+commit {
		t.Errorf("the hub has sent %v, and the run file has %s", sent, run.Model.From)
	}
	byName := upAlone(t, run)
	if parsed, err := shoal.ParseRunFile(runfile.Marshal(*run)); err != nil || filepath.Base(parsed.Model.From) != commit {
		t.Errorf("the library finds %s, %v", parsed.Model.From, err)
	}
	if err := os.CopyFS("owner/local", os.DirFS(folder)); err != nil {
		t.Fatal(err)
	}
	local := upAlone(t, initFrom(t, "owner/local", "--data", "chats.jsonl", "--steps", "2"))
	if _, requests := h.Sent(); requests > 0 || local.StateHash != byName.StateHash || byName.Parent.Name != tinyName {
		t.Errorf("%d requests; the folder gives %s, and %v %s", requests, local.StateHash, byName.Parent, byName.StateHash)
	}
}

func TestNameRefusals(t *testing.T) {
	h, folder, _ := tinyOnHub(t)
	config := []byte(folderContents(t, folder)["config.json"])
	index := func(name string) map[string][]byte {
		return map[string][]byte{"config.json": config, name: []byte("x"),
			"model.safetensors.index.json": fmt.Appendf(nil, `{"weight_map": {"w": %q}}`, name)}
	}
	for want, files := range map[string]map[string][]byte{
		"GGUF is not supported":         {"tiny.gguf": {1}},
		"with safetensors weights":      {"config.json": config, "pytorch_model.bin": {1}},
		"not the name of a safetensors": index("../../../outside.safetensors"),
		"model_type":                    {"config.json": []byte(`{"model_type": "mamba"}`), "model.safetensors": {1}},
		"is quantized": {"adapter_model.safetensors": {},
			"adapter_config.json": []byte(`{"base_model_name_or_path": "owner/tiny-bnb-4bit"}`)},
	} {
		h.Put("owner/other", files)
		wantRefusal(t, want, "chat", "owner/other")
		sent, _ := h.Sent()
		if maps.DeleteFunc(sent, func(name string, _ int) bool { return strings.HasSuffix(name, ".json") }); len(sent) > 0 {
			t.Errorf("%s: the hub has sent %v", want, sent)
		}
	}
	wantRefusal(t, "owner/none: there is no such folder, and 127.0.0.1", "train", "chats.jsonl", "--from", "owner/none")
	shoalOut(t, "tokens", tinyName)
	t.Setenv("HF_HUB_OFFLINE", "1")
	wantRefusal(t, "HF_HUB_OFFLINE is set", "sample", tinyName)
	t.Setenv("HF_HUB_OFFLINE", "0")
	var asked atomic.Bool
	h.Meddle = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool { // the cache has no weights to fall back on
		first := !asked.Swap(true)
		if first {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		return first
	}
	shoalOut(t, "sample", tinyName, "--prompt", "a", "--tokens", "1")
}

func TestNameWithShards(t *testing.T) {
	h, folder, _ := tinyOnHub(t)
	const shard = "model-00001-of-00001.safetensors"
	if err := os.Rename(filepath.Join(folder, "model.safetensors"), filepath.Join(folder, shard)); err != nil {
		t.Fatal(err)
	}
	saveAs(t, folder, "model.safetensors.index.json", `{"weight_map": {"w": "`+shard+`"}}`)
	h.PutFolder(tinyName, folder)
	shoalOut(t, "sample", tinyName, "--prompt", "a", "--tokens", "1")
}

func TestResumeKeepsTheRevision(t *testing.T) {
	h, folder, commit := tinyOnHub(t)
	saveAs(t, ".", "run.yaml", "model: {from: "+tinyName+"}\ndata: {source: chat, path: chats.jsonl}\n"+
		"lora: {rank: 2}\ntrain: {steps: 3}\ncheckpoint: {every: 2}")
	first := upJSON(t, "run.yaml", "--checkpoint", "kept", "--out", "tuned")
	config := strings.Join(strings.Fields(folderContents(t, "tuned")["adapter_config.json"]), "")
	if !strings.Contains(config, `_path":"`+tinyName+`"`) || !strings.Contains(config, `"revision":"`+commit+`"`) {
		t.Errorf("the adapter doesn't name its base: %s", config)
	}
	saveAs(t, folder, "generation_config.json", "{}")
	h.PutFolder(tinyName, folder)
	h.Sent()
	for _, flags := range [][]string{{"run.yaml", "--checkpoint", "kept"}, {"run.yaml"},
		{"--checkpoint", "kept", "--from", tinyName, "--data", "chats.jsonl"}} {
		if again := upJSON(t, append(flags, "--resume")...); again.StateHash != first.StateHash ||
			again.Parent.Hash != first.Parent.Hash {
			t.Errorf("%v: the run has gone on from %v, not from %v", flags, again.Parent, first.Parent)
		}
	}
	shoalOut(t, "check", "kept", "--parent", tinyName, "--data", "chats.jsonl")
	if _, requests := h.Sent(); requests > 0 {
		t.Errorf("%d requests", requests)
	}
	t.Setenv("HF_HUB_CACHE", t.TempDir()) // another machine
	shoalOut(t, "merge", "tuned", "--out", "whole")
	if dirs, _ := filepath.Glob(os.Getenv("HF_HUB_CACHE") + "/*/snapshots/*"); len(dirs) != 1 ||
		filepath.Base(dirs[0]) != commit {
		t.Errorf("the adapter's base was fetched as %v", dirs)
	}
}

func TestTrainChoosesTheMethod(t *testing.T) {
	tier.NeedFull(t)
	tinyOnHub(t)
	train := slices.Concat([]string{"train", "chats.jsonl", "--from", tinyName, "--steps", "2"}, onLoopback)
	if out := shoalOut(t, train...); !strings.Contains(out, "method      LoRA, since") ||
		folderContents(t, "chats")["adapter_config.json"] == "" {
		t.Error(out)
	}
	if out := shoalOut(t, append(train, "--full")...); strings.Contains(out, "LoRA") {
		t.Error(out)
	}
	file, _ := os.ReadFile("chats.yaml")
	saveAs(t, ".", "chats.yaml", strings.Replace(string(file), " every: 0", " every: 1", 1))
	upJSON(t, "chats.yaml", "--checkpoint", "kept")
	if out := shoalOut(t, train...); !strings.Contains(out, "going on    from step") {
		t.Error(out)
	}
}

// hashesTogether runs the first configuration, and joins it with the others.
func hashesTogether(t *testing.T, cfgs ...shoal.Config) (hashes []string) {
	var all sync.WaitGroup
	hashes = make([]string, len(cfgs))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	start := func(i int) {
		all.Go(func() {
			r, err := shoal.Run(ctx, cfgs[i])
			if err != nil {
				t.Errorf("peer %d: %v", i, err)
				cancel()
				return
			}
			hashes[i] = r.StateHash
		})
	}
	cfgs[0].Peers, cfgs[0].OnLink = len(cfgs), func(link string) {
		for i := 1; i < len(cfgs); i++ {
			cfgs[i].Link = link
			start(i)
		}
	}
	start(0)
	all.Wait()
	return hashes
}

// goOnFromAdapter checks that a run starts with exactly an adapter's loss, and returns a run that trains it further.
func goOnFromAdapter(t *testing.T, adapter string) *shoal.RunFile {
	t.Helper()
	run := initFrom(t, adapter, "--data", "chats.jsonl", "--steps", "2")
	run.Train.LR, run.Mesh.Timing, run.Mesh.Standby = 1e-9, "wan", "never"
	want := evalLoss(t, adapter, "--data", "chat:chats.jsonl", "--other-data")
	without := evalLoss(t, run.Model.From, "--data", "chat:chats.jsonl", "--other-data")
	if got := float64(upAlone(t, run).Eval.Loss); !(math.Abs(got-want) < 2e-4) || !(math.Abs(without-want) > 2e-3) {
		t.Errorf("%+v: the run begins with the loss %v; the adapter has %v, and its base %v", run.LoRA, got, want, without)
	}
	run.Train.LR = 1e-2
	return run
}

func TestAdapterIsTrainedFurther(t *testing.T) {
	tier.NeedFull(t)
	h, folder, _ := tinyOnHub(t)
	first := adapterRun(t, folder, "nf4", 10)
	first.LoRA.Targets, first.LoRA.Blocks, first.LoRA.Alpha = "q_proj up_proj", 1, 6
	upAlone(t, first, "--out", "tuned")
	run := goOnFromAdapter(t, "tuned")
	if got := run.WithoutPaths().LoRA; got != first.LoRA {
		t.Errorf("the run has %+v, and the adapter %+v", got, first.LoRA)
	}
	run.Checkpoint.Every = 1
	want := upAlone(t, run, "--out", "more", "--checkpoint", "kept").StateHash
	shoalOut(t, "check", "kept", "--parent", "tuned", "--data", "chats.jsonl")
	r := upJSON(t, "--resume", "--checkpoint", "kept", "--from", "tuned", "--data", "chats.jsonl")
	if r.StateHash != want {
		t.Errorf("resumed, the run has the hash %s, want %s", r.StateHash, want)
	}
	goOnFromAdapter(t, "more")
	wantRefusal(t, "the run starts from", "up", writeRun(t, run), "--out", "tuned", "--checkpoint", "other")

	run.Checkpoint.Every = 0
	friend, withBase := savingPeer(t, nil), savingPeer(t, nil)
	withBase.From = tinyName
	if got := hashesTogether(t, savingPeer(t, run), friend, withBase); slices.Compact(got)[0] != want || got[1] != "" {
		t.Errorf("three peers have %v, and one has %s", got, want)
	}
	pipeline := *run
	pipeline.Mesh.Strategy, pipeline.Mesh.Backups = "pipeline", 0
	if got := hashesTogether(t, savingPeer(t, &pipeline), savingPeer(t, nil)); got[1] != want {
		t.Errorf("a pipeline has %v, and one peer has %s", got, want)
	}
	islands := *run
	islands.SetIslands(2)
	if got := hashesTogether(t, savingPeer(t, &islands), savingPeer(t, nil)); got[1] != upAlone(t, &islands).StateHash {
		t.Errorf("on islands, two peers have %v, and one has another hash", got)
	}
	other := *run
	other.LoRA.Targets = "q_proj"
	wantRefusal(t, "leave out lora.rank, lora.targets", "up", writeRun(t, &other))
	other.LoRA.Alpha = 1
	wantRefusal(t, "leave out lora.rank and lora.alpha", "up", writeRun(t, &other))

	h.PutFolder("owner/more", "more")
	chat := []string{"--prompt", "hi", "--tokens", "8"}
	answer := shoalOut(t, append([]string{"chat", folder, "--adapter", "more"}, chat...)...)
	sameAnswer := func(args ...string) {
		t.Helper()
		if got := shoalOut(t, slices.Concat([]string{"chat"}, args, chat)...); got != answer {
			t.Errorf("%v answers %q, want %q", args, got, answer)
		}
	}
	sameAnswer("owner/more", "--cache", "none")
	os.RemoveAll(folder)
	sameAnswer("more", "--cache", "none") // the same weights are in Hugging Face's cache
	os.RemoveAll(h.Cache)
	sameAnswer(friend.Out, "--cache", friend.Cache) // a friend has only the converted base
	shoalOut(t, "eval", friend.Out, "--cache", friend.Cache, "--data", "chats.jsonl")
	wantRefusal(t, `base "llama" is not on this machine`, "merge", "more", "--out", "whole")
}

// The same weights in another architecture are not the adapter's base, and a name means the adapter's revision.
func TestAdapterKeepsItsBase(t *testing.T) {
	tier.NeedFull(t)
	h, folder, _ := tinyOnHub(t)
	upAlone(t, initFrom(t, tinyName, "--data", "chats.jsonl", "--lora", "--steps", "1"), "--out", "tuned")
	config := folderContents(t, folder)["config.json"]
	saveAs(t, folder, "config.json", strings.Replace(config, "100000.0", "5000.0", 1))
	h.PutFolder(tinyName, folder)
	shoalOut(t, "merge", tinyName, "--adapter", "tuned", "--out", "whole")
	wantRefusal(t, "in its architecture", "init", "--from", folder, "--adapter", "tuned", "--data", "chats.jsonl")
}

func TestAdaptersFromElsewhere(t *testing.T) {
	_, folder, _ := tinyOnHub(t)
	upAlone(t, adapterRun(t, folder, "fp32", 1), "--out", "theirs")
	os.Remove("theirs/shoal_config.json")
	files := folderContents(t, "theirs")
	basedOn := func(name string) {
		saveAs(t, "theirs", "adapter_config.json", strings.Replace(files["adapter_config.json"], `"llama"`, name, 1))
	}
	sample := []string{"sample", "--prompt", "a", "--tokens", "1"}
	for _, name := range []string{tinyName, folder} {
		basedOn(strconv.Quote(name))
		shoalOut(t, append(sample, "theirs")...)
	}
	basedOn("null")
	wantRefusal(t, "doesn't name its base: give its base as the model", append(sample, "theirs")...)
	basedOn(`"owner/tiny-bnb-4bit"`)
	if code, _, stderr := command(t, append(sample, folder, "--adapter", "theirs")...); code != exitOK ||
		!strings.Contains(stderr, "trained on the quantized") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	const layer = "model.layers.0.mlp.up_proj"
	saveAs(t, "theirs", "adapter_model.safetensors", strings.ReplaceAll(files["adapter_model.safetensors"],
		layer, strings.Repeat("a", len(layer)-len(".lm_head"))+".lm_head"))
	wantRefusal(t, "the adapter changes lm_head, but only", append(sample, folder, "--adapter", "theirs")...)
}

func TestReferencePeftAdapterIsTrainedFurther(t *testing.T) {
	reftest.Program(t, "python")
	gpt2 := downloaded(t, "gpt2")
	_, llama, _ := tinyOnHub(t)
	for _, base := range []string{llama, gpt2} {
		theirs := t.TempDir()
		reftest.Python(t, "make_adapter.py", base, theirs)
		run := goOnFromAdapter(t, theirs)
		if got := hashesTogether(t, savingPeer(t, run), savingPeer(t, nil)); got[1] != upAlone(t, run).StateHash {
			t.Errorf("two peers have %v, and one has another hash", got)
		}
	}
}
