//go:build unix

package e2e

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/tier"

	"shoal"
)

// Testnet passes the data's location to the first peer in the run file, and to the others with --data.
func TestTestnetOnFiles(t *testing.T) {
	tier.NeedFull(t)
	var hashes []string
	for _, args := range [][]string{
		{"--run", "../../../examples/harbour.yaml", "--peers", "1"},
		{"--run", "../../../examples/harbour.yaml", "--peers", "2"},
		{"--run", "../../../examples/harbour.yaml", "--peers", "2", "--data", "text:../../../examples/harbour.txt"},
	} {
		var stdout, stderr bytes.Buffer
		args = append([]string{"testnet", "--steps", "3", "--json", "--report", t.TempDir(), "--out", "none"}, args...)
		if code := cli.Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr); code != exitOK {
			t.Fatalf("%v: exit code %d: %s", args, code, stderr.String())
		}
		var r shoal.Report
		if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
			t.Fatal(err)
		}
		hashes = append(hashes, r.StateHash)
	}
	if hashes[0] != hashes[1] || hashes[0] != hashes[2] {
		t.Errorf("state hashes %v differ", hashes)
	}
}

// The run file that `init --data` prints works unchanged from any folder.
func TestInitForData(t *testing.T) {
	tier.NeedFull(t)
	text := shoalOut(t, "init", "--data", "text:../../../examples/harbour.txt", "--steps", "2", "--batch", "2")
	t.Chdir(t.TempDir())
	if err := os.WriteFile("run.yaml", inPowerShell(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var r shoal.Report
	out := shoalOut(t, "up", "run.yaml", "--listen", "127.0.0.1:0", "--page", "none", "--json")
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.Name != "harbour" || r.Steps != 2 {
		t.Errorf("%v: %s", err, out)
	}
}

// init refuses what up would refuse.
func TestInitLooksAtData(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct{ file, want string }{
		"empty.txt": {"", "it has 0 bytes"},
		"a.parquet": {"PAR1\x15\x04\x15\x00" + strings.Repeat("some text", 100), "records need a model"},
	} {
		if err := os.WriteFile(name, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, stdout, stderr := command(t, "init", "--data", name); code != exitWrongInput || stdout != "" ||
			!strings.Contains(stderr, c.want) {
			t.Errorf("%s: exit code %d, stderr %q, stdout %q", name, code, stderr, stdout)
		}
	}
}

// A path alone is enough for each kind of data: the program detects the kind and picks a suitable model. The first line
// of output describes the data.
func TestForms(t *testing.T) {
	tier.NeedFull(t)
	dir := t.TempDir()
	put := func(name string, b []byte) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile("../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	put("text.txt", text)
	put("more/a.txt", text[:5000])
	put("more/b.txt", text[5000:])
	var ids []byte
	for i := range 6000 {
		ids = binary.LittleEndian.AppendUint64(ids, uint64(i*i%900))
	}
	put("ids.bin", ids)
	for i := range 20 {
		for class := range 2 {
			img := image.NewRGBA(image.Rect(0, 0, 12, 14+i))
			for k := range img.Pix {
				img.Pix[k] = byte(255 - k%4*80*class)
			}
			var b bytes.Buffer
			if err := png.Encode(&b, img); err != nil {
				t.Fatal(err)
			}
			put(fmt.Sprintf("pictures/%c/%d.png", 'a'+class, i), b.Bytes())
		}
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, c := range []struct {
		data []string
		want string // first line
		run  string // name
	}{
		{[]string{at("text.txt")}, "text.txt: 18,907 bytes, 133 samples of 128 tokens, the last tenth held out", "text"},
		{[]string{"text:" + at("text.txt")},
			"text.txt: 18,907 bytes, 133 samples of 128 tokens, the last tenth held out", "text"},
		{[]string{at("more")}, "more: 18,909 bytes, 133 samples of 128 tokens, the last tenth held out", "more"},
		{[]string{"text:" + at("more/a.txt"), "text:" + at("more/b.txt")},
			"a.txt and 1 more: 18,909 bytes, 133 samples", "a"},
		{[]string{"text:" + at("more/*.txt")}, "a.txt and 1 more: 18,909 bytes, 133 samples", "a"},
		{[]string{at("ids.bin")}, "ids.bin: 6,000 tokens, 43 samples of 128 tokens, the last tenth held out", "ids"},
		{[]string{at("pictures")}, "pictures: 36 images of 12 x 12, evaluated on 4 others", "pictures"},
	} {
		peers := "1"
		if len(c.data) > 1 || c.run == "pictures" { // check that the data reaches a second peer
			peers = "2"
		}
		args := []string{"testnet", "--peers", peers, "--steps", "1", "--batch", "2", "--json", "--report", t.TempDir()}
		for _, d := range c.data {
			args = append(args, "--data", d)
		}
		if c.run == "a" { // mimic how a shell expands --data *.txt
			args = slices.DeleteFunc(args, func(arg string) bool { return arg == "--data" })
			args = slices.Insert(args, len(args)-len(c.data), "--data")
		}
		code, stdout, stderr := command(t, args...)
		var r shoal.Report
		if err := json.Unmarshal([]byte(stdout), &r); code != exitOK || err != nil || r.Name != c.run {
			t.Errorf("%v: exit code %d, %v, name %q, stderr %s", c.data, code, err, r.Name, stderr)
		}
		if first, _, _ := strings.Cut(stderr, "\n"); !strings.HasPrefix(first, c.want) {
			t.Errorf("%v: the first line is %q, want %q", c.data, first, c.want)
		}
	}
	shoalOut(t, "testnet", "--peers", "1", "--steps", "1", "--batch", "2", "--report", t.TempDir(), "--out", at("model"),
		"--data", at("pictures"))
	if config, err := os.ReadFile(at("model/config.json")); err != nil ||
		!strings.Contains(string(config), "\"id2label\": {\n    \"0\": \"a\",\n    \"1\": \"b\"\n  }") {
		t.Errorf("the model doesn't name its classes: %s, %v", config, err)
	}
	for want, data := range map[string][]string{
		"is not a file, a folder or a data.source: give digits, a path, or mnist:DIR": {at("txet.txt")},
		"text and tokens can't be mixed, give one kind of data": {"text:" + at("text.txt"),
			"tokens:" + at("ids.bin")},
		"ids.bin: it holds multi-byte numbers, not text": {"text:" + at("text.txt"),
			at("ids.bin")},
	} {
		args := []string{"testnet", "--peers", "1", "--report", t.TempDir()}
		for _, d := range data {
			args = append(args, "--data", d)
		}
		if code, _, stderr := command(t, args...); code == exitOK || !strings.Contains(stderr, want) {
			t.Errorf("%v: exit code %d, %s, want %q", data, code, stderr, want)
		}
	}
}

// The first release trained on a compressed text without decompressing it. A run resumed from its checkpoint must use
// the same raw bytes and end with the same hash.
func TestRelease1PackedText(t *testing.T) {
	tier.NeedFull(t)
	const want = "6989dca1a4b0188ab59a36cd82caec2ceb31e21d0b671f8a8a891f94fa0ee00e"
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(release1, "packed-checkpoints"))); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		same bool
	}{
		{[]string{"--checkpoint", dir, "--resume"}, true},
		{[]string{"--checkpoint", t.TempDir()}, false},
	} {
		args := append([]string{"testnet", "--run", filepath.Join(release1, "packed.yaml"), "--peers", "2",
			"--json", "--report", t.TempDir()}, c.args...)
		code, stdout, stderr := command(t, args...)
		var r shoal.Report
		if err := json.Unmarshal([]byte(stdout), &r); code != exitOK || err != nil || (r.StateHash == want) != c.same {
			t.Errorf("%v: exit code %d, %v, state hash %s, stderr %s", c.args, code, err, r.StateHash, stderr)
		}
	}
}

// With a text that the model was not trained on, `eval` uses the whole text, not just the last tenth.
func TestEvalOfOtherText(t *testing.T) {
	text, err := os.ReadFile("../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{10, 1500} { // one is shorter than the context
		path := filepath.Join(t.TempDir(), "val.txt")
		if err := os.WriteFile(path, text[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		out := shoalOut(t, "eval", filepath.Join(release1, "gpt-model"), "--data", path, "--other-data")
		if want := fmt.Sprintf(" of %d held-out labels", n-1); !strings.Contains(out, want) {
			t.Errorf("%d bytes: %s, want %q", n, out, want)
		}
	}
}

// The data is looked for before the model, which may be a long download.
func TestMissingDataIsNamedFirst(t *testing.T) {
	file := filepath.Join(t.TempDir(), "my faq.csv")
	if err := os.WriteFile(file, []byte("question,answer\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		`there is no file or folder "typo.csv"`: {"train", file, "typo.csv"},
		"a name with spaces needs quotes":       {"train", strings.TrimSuffix(file, " faq.csv"), "faq.csv"},
		`--data: "typo.csv" is not a file`:      {"init", "--data", "typo.csv"},
	} {
		code, _, errs := command(t, append(args, "--from", "./missing")...)
		if code != exitWrongInput || !strings.Contains(errs, want) {
			t.Errorf("%v: exit code %d, %q, want %q", args, code, errs, want)
		}
	}
}
