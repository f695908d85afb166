//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
	"shoal/peer"

	"shoal"
)

// These folders hold files that a release wrote, and a list of its flags. All of them must keep working.
const (
	release1 = "testdata/release-1"
	release2 = "testdata/release-2"
	release3 = "testdata/release-3"
)

// A storedRun is a run that a release trained. It left the report NAME.json and, in NAME-checkpoints, a
// checkpoint of step 20.
type storedRun struct {
	release, name, file string
	data                string // the file that it reads, if any, with its kind
	parent              string // the model that it started from, if any
}

var storedRuns = []storedRun{
	{release: release1, name: "gpt", file: "gpt.yaml", data: "text:text.txt"},
	{release: release1, name: "vit", file: "small.yaml"},
	{release: release2, name: "islands", file: "islands.yaml", data: "text:text.txt"},
	{release: release2, name: "llama", file: "llama.yaml", data: "text:text.txt"},
	{release: release2, name: "lora", file: "lora.yaml", data: "text:text.txt", parent: "llama-model"},
	{release: release3, name: "pipeline", file: "pipeline.yaml", data: "chat:qa.csv", parent: "base"},
	{release: release3, name: "layers", file: "layers.yaml", data: "chat:qa.csv", parent: "base"},
}

func eachStoredRun(t *testing.T, test func(*testing.T, storedRun)) {
	for _, r := range storedRuns {
		t.Run(filepath.Base(r.release)+"/"+r.name, func(t *testing.T) { test(t, r) })
	}
}

func (r storedRun) path(name string) string { return filepath.Join(r.release, name) }

// withData adds the flag that locates the run's data, if it needs one.
func (r storedRun) withData(args ...string) []string {
	if kind, file, ok := strings.Cut(r.data, ":"); ok {
		return append(args, "--data", kind+":"+r.path(file))
	}
	return args
}

// storedReport reads a report from the first release.
func storedReport(t *testing.T, name string) shoal.Report {
	t.Helper()
	return wholeReport(t, filepath.Join(release1, name))
}

// wholeReport reads a report and checks that all its fields still exist.
func wholeReport(t *testing.T, path string) (report shoal.Report) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&report); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return report
}

// train trains on one peer, which is not what the release did, and compares the result with the stored report. The
// checkpoints in dir must hold the step from, unless that is 0.
func (r storedRun) train(t *testing.T, dir string, from int) {
	t.Helper()
	want := wholeReport(t, r.path(r.name+".json"))
	code, stdout, stderr := command(t, r.withData("testnet", "--run", r.path(r.file), "--peers", "1", "--json",
		"--checkpoint", dir, "--resume="+strconv.FormatBool(from > 0), "--report", t.TempDir())...)
	var got shoal.Report
	if err := json.Unmarshal([]byte(stdout), &got); code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
	}
	if got.ResumedStep != from || got.Steps != want.Steps || got.StateHash != want.StateHash {
		t.Errorf("from step %d to step %d with state hash %s, want %d, %d and %s",
			got.ResumedStep, got.Steps, got.StateHash, from, want.Steps, want.StateHash)
	}
}

// A release's run files still train to the same hash.
func TestReleasesTrain(t *testing.T) {
	tier.NeedFull(t)
	eachStoredRun(t, func(t *testing.T, r storedRun) { r.train(t, t.TempDir(), 0) })
}

// A release's checkpoints resume to the hash that it reached.
func TestReleasesResume(t *testing.T) {
	eachStoredRun(t, func(t *testing.T, r storedRun) {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(r.path(r.name+"-checkpoints"))); err != nil {
			t.Fatal(err)
		}
		r.train(t, dir, 20)
	})
}

// The second release learned answers that were marked as bad, held-out files, and a table's commas. Its checkpoints go
// on with those samples, and a new run doesn't.
func TestRelease2Reading(t *testing.T) {
	tier.NeedFull(t)
	base := downloaded(t, "llama")
	for data, want := range map[string]string{
		"marked.jsonl": "b9d82d04ae4a27ba97338857bec4442f8698ed6c0040b118d1ca329265e276b3",
		"nested":       "ea3c606c35b496a8e574a05645c0cae27dde77df94b39eb4f576b420a472c1e3",
		"table.csv":    "d4cc92f053885e4d0af961ff34ad9050cc30e6f65462a4d4f2e4222d9bedc399",
	} {
		data, old := filepath.Join(release2, "chats", data), t.TempDir()
		if err := os.CopyFS(old, os.DirFS(strings.TrimSuffix(data, filepath.Ext(data))+"-checkpoints")); err != nil {
			t.Fatal(err)
		}
		for dir, resumed := range map[string]bool{old: true, t.TempDir(): false} {
			var got shoal.Report
			out := shoalOut(t, "testnet", "--peers=1", "--from", base, "--lora", "--data", data, "--steps=6", "--resume",
				"--checkpoint-every=4", "--checkpoint", dir, "--out=none", "--report", t.TempDir(), "--json")
			if err := json.Unmarshal([]byte(out), &got); err != nil || (got.StateHash == want) != resumed {
				t.Errorf("%s, from step %d: %s, %v", data, got.ResumedStep, got.StateHash, err)
			}
		}
	}
}

// `shoal check` finds nothing wrong with a release's checkpoints.
func TestReleasesCheck(t *testing.T) {
	tier.NeedFull(t)
	eachStoredRun(t, func(t *testing.T, r storedRun) {
		args := r.withData("check", r.path(r.name+"-checkpoints"))
		if r.parent != "" {
			args = append(args, "--parent", r.path(r.parent))
		}
		if code, stdout, stderr := command(t, args...); code != exitOK || !strings.Contains(stdout, "exactly steps 1 to 20") {
			t.Errorf("exit code %d, %s%s", code, stdout, stderr)
		}
	})
}

// `eval` and `sample` print the same for a release's models and adapters as that release did.
func TestReleasesModels(t *testing.T) {
	const evaluate, sample = "eval --data text:DIR/text.txt ", "sample --tokens 8 "
	const adapted = "DIR/llama-model --adapter DIR/lora-model"
	for _, c := range []struct{ release, command, want string }{
		{release1, evaluate + "DIR/gpt-model", "accuracy    22.97% of 492 held-out labels, loss 3.7707\n"},
		{release1, "eval DIR/vit-model", "accuracy    20.00% of 200 held-out labels, loss 2.1723\n"},
		{release1, sample + "DIR/gpt-model", "The 1h$\xa8bu\x0f2\n"},
		{release2, evaluate + "DIR/islands-model", "accuracy    3.46% of 492 held-out labels, loss 4.7680\n"},
		{release2, evaluate + "DIR/llama-model", "accuracy    64.84% of 492 held-out labels, loss 1.7432\n"},
		{release2, evaluate + adapted, "accuracy    67.89% of 492 held-out labels, loss 1.6365\n"},
		{release2, sample + "DIR/islands-model", "The \xfcbP\xde:\xd7\xbd\xbd\n"},
		{release2, sample + "DIR/llama-model", "The e t\x0f iu`\n"},
		{release2, sample + adapted, "The    \xba  ai\n"},
		// That release's eval crashed on this model, so the figures are from its report.
		{release3, "eval --data chat:DIR/qa.csv DIR/pipeline-model",
			"accuracy    32.43% of 37 held-out labels, loss 3.9626\n"},
		{release3, "eval --data chat:DIR/qa.csv DIR/base --adapter DIR/layers-model",
			"accuracy    0.00% of 37 held-out labels, loss 5.9539\n"},
		{release3, sample + "DIR/pipeline-model", "The ti\u0278\ufffd1w\ufffd\ufffd\n"},
		{release3, sample + "DIR/base --adapter DIR/layers-model", "The j\x00\ufffd\ufffd\ufffd\ufffd[ro\n"},
	} {
		args := strings.Fields(strings.ReplaceAll(c.command, "DIR", c.release))
		if args[0] == "sample" {
			args = append(args, "--prompt", "The ")
		}
		if code, stdout, stderr := command(t, args...); code != exitOK || stdout != c.want {
			t.Errorf("%q: exit code %d, %q, %s; want %q", args, code, stdout, stderr, c.want)
		}
	}
}

// A run accepts the first release's plan, which identifies its run file by hash.
func TestRelease1Plan(t *testing.T) {
	tier.NeedFull(t)
	code, stdout, stderr := command(t, "testnet", "--run", filepath.Join(release1, "small.yaml"), "--peers", "2",
		"--json", "--checkpoint", t.TempDir(), "--plan", filepath.Join(release1, "plan.json"), "--report", t.TempDir())
	var got shoal.Report
	if err := json.Unmarshal([]byte(stdout), &got); code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
	}
	if got.Plan == nil {
		t.Error("the report doesn't compare the run with the plan")
	}
}

// The third release has paused a `shoal train` in /home/ann. The same command goes on, and friends come back with what
// it had printed: the link, the page's address and the team's link.
func TestRelease3Paused(t *testing.T) {
	parallel(t)
	ann, config := newLaptop(t), ".config/shoal"
	if runtime.GOOS == "darwin" {
		config = "Library/Application Support/shoal"
	}
	for from, to := range map[string]string{"paused/home": ".", "paused/config": config, "base": "base"} {
		if err := os.CopyFS(filepath.Join(ann.dir, to), os.DirFS(filepath.Join(release3, from))); err != nil {
			t.Fatal(err)
		}
	}
	// Other programs may have the stored ports by now.
	here := strings.NewReplacer("/home/ann", ann.dir, "43465", sparePort(t), "44863", sparePort(t), "34589", sparePort(t),
		"24192", sparePort(t))
	for _, file := range slices.Concat(ann.find("*.yaml"), ann.find(config+"/team/*"), ann.find(config+"/runs/*/*")) {
		text := readText(t, file)
		os.Remove(file) // for the mode, which git doesn't keep
		saveAs(t, "", file, here.Replace(text))
	}
	saveAs(t, ann.dir, "qa.csv", readText(t, release3+"/qa.csv"))
	printed := strings.Fields(readText(t, release3+"/paused/links.txt"))
	moved := func(link string) string {
		prefix, rest, _ := strings.Cut(link, ":")
		l, err := peer.ParseLink("shoal:" + rest)
		if err != nil {
			t.Fatal(err)
		}
		for i := range l.Addrs {
			l.Addrs[i] = here.Replace(l.Addrs[i])
		}
		return prefix + strings.TrimPrefix(l.String(), "shoal")
	}
	train := ann.begin(t, exec.Command(self(t), "train", "qa.csv", "--from", "base", "--lora", "--steps", "30", "--team",
		"--listen=127.0.0.1:0", "--page=127.0.0.1:0", "--peers=4"))
	train.line(t, "going on    from step 4 of 30")
	train.says(t, here.Replace(printed[1]))
	byLink := newLaptop(t).start(t, "join", moved(printed[0]))
	byPage := newLaptop(t).start(t, "join", here.Replace(printed[1]))
	newAccount(t).start("lend", moved(printed[2]), "--cores=1").says(t, `"qa" has finished`)
	train.line(t, "resuming from the checkpoint of step 4")
	ends(t, "bea5fe35e16251958ce089e485080544168a253a6732d807c37b8f0cbf8a4e65", train, byLink, byPage)
}

// sparePort returns a free port below those that the system hands out, so that no other test gets it meanwhile.
func sparePort(t *testing.T) string {
	for range 100 {
		port := strconv.Itoa(10000 + rand.IntN(10000))
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			l.Close()
			return port
		}
	}
	t.Fatal("no port is free")
	return ""
}
