package task

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/task/tasktest"
	"shoal/runfile"
)

func describeSmall(t testing.TB) []byte {
	t.Helper()
	tk, err := New(t.Context(), *tasktest.Small(), Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	b, err := tk.Describe(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestDescriptionRefused(t *testing.T) {
	good := string(describeSmall(t))
	for name, c := range map[string]struct{ text, says string }{
		"not JSON":      {"GET / HTTP/1.1", "not readable"},
		"no run file":   {"{}", "empty"},
		"bad run file":  {strings.Replace(good, "depth: 3", "depth: -3", 1), "model.depth"},
		"another model": {strings.Replace(good, "depth: 3", "depth: 4", 1), "a different model"},
	} {
		_, err := ParseDescription(t.Context(), []byte(c.text), Inputs{}, nil)
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want an error that says %q", name, err, c.says)
		}
	}
}

// A description comes from the network, so the parser must handle any input.
func FuzzParseDescription(f *testing.F) {
	f.Add(describeSmall(f))
	f.Add([]byte(`{"run_file":"model: {depth: 1024, dim: 16384}","model":""}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		tk, err := ParseDescription(t.Context(), b, Inputs{}, nil)
		if err != nil {
			if strings.Contains(err.Error(), "\n") {
				t.Fatalf("an error of two lines: %q", err)
			}
			return
		}
		again, err := runfile.Parse(runfile.Marshal(tk.Run))
		if err != nil || string(again.Canonical()) != string(tk.Run.Canonical()) {
			t.Fatalf("%s was read as %+v, which reads back as %+v, %v", b, tk.Run, again, err)
		}
	})
}

// A description identifies the files' contents but not their paths. A path in a received description is ignored.
func TestDescriptionHasNoPath(t *testing.T) {
	run := tasktest.OnFiles("text")
	_, run.Data.Path, _ = strings.Cut(tasktest.WriteFiles(t, "text"), ":")
	first, err := New(t.Context(), *run, Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	b, err := first.Describe(nil)
	if err != nil || strings.Contains(string(b), run.Data.Path) ||
		!strings.Contains(string(b), first.Manifest.Files[0].Root.String()) {
		t.Errorf("description is %s, %v", b, err)
	}
	second, err := ParseDescription(t.Context(), b, Inputs{Files: tasktest.WriteFiles(t, "text")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if first.Fingerprint != second.Fingerprint {
		t.Errorf("fingerprints %s and %s", first.Fingerprint, second.Fingerprint)
	}
	with := strings.Replace(string(b), "source: text", `source: text\n  path: `+filepath.ToSlash(run.Data.Path), 1)
	_, err = ParseDescription(t.Context(), []byte(with), Inputs{}, nil)
	if err == nil || !strings.Contains(err.Error(), "say where they are") {
		t.Errorf("a path in the description: %v, from %s", err, with)
	}
	other := tasktest.WriteFiles(t, "text")
	_, path, _ := strings.Cut(other, ":")
	if err := os.WriteFile(path, []byte("another text, and a shorter one"), 0o600); err != nil {
		t.Fatal(err)
	}
	const want = "text has 31 bytes, not 2000 (file): leave Config.Files empty to fetch them"
	_, err = ParseDescription(t.Context(), b, Inputs{Files: other}, nil)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("other data: %v", err)
	}
}
