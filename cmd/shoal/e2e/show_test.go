//go:build unix

package e2e

import (
	"bytes"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/testing/reftest"
)

func TestShow(t *testing.T) {
	base, dir := downloaded(t, "llama"), t.TempDir()
	table := saveAs(t, dir, "log.csv", "Entry;Summary;Note\nPier 3?;At six.;old\nPier 4?;\nPier 5?;\x1b[2J⟧;\nb;c;d;e\n")
	for class, side := range map[string]int{"cats": 8, "dogs": 9} {
		var b bytes.Buffer
		if err := png.Encode(&b, image.NewGray(image.Rect(0, 0, side, side))); err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Join(dir, "pictures", class), 0o700); err != nil {
			t.Fatal(err)
		}
		saveAs(t, filepath.Join(dir, "pictures", class), "1.png", b.String())
	}
	reading := []string{"--from", base, "--columns", "entry,summary", "--skip-bad"}
	runFile := saveAs(t, dir, "run.yaml", shoalOut(t, append([]string{"init", "--data", table}, reading...)...))
	shown := []string{"chats as entry/summary", "left out 1 of 4 records", "row 5: it has more cells", "row 3 of",
		`under "Note"`, "2 to train on, 0 held out", "│ Pier 3?<|im_end|>", "│ ⟦At six.<|im_end|>⟧",
		`⟦\x1b[2J\u27e7<|im_end|>⟧`}
	for _, c := range []struct {
		args []string
		code int
		want []string
	}{
		{append([]string{table}, reading...), exitOK, shown},
		{[]string{runFile}, exitOK, shown},
		{[]string{filepath.Join(dir, "pictures")}, exitOK, []string{"1          0  cats\n", "classes: cats, dogs"}},
		{[]string{"../../../examples/harbour.txt", "--samples=1"}, exitOK,
			[]string{"sample 1: 129 tokens", "held-out sample"}},
		{[]string{table, "--from", base}, exitWrongInput, []string{`["Entry" "Summary" "Note"]`, "add --columns QUESTION,"}},
		{append([]string{table}, reading[:4]...), exitWrongInput, []string{"row 5", "leave them out with --skip-bad"}},
		{[]string{table, "--from", base, "--columns", "entry"}, exitWrongInput, []string{"two different names"}},
		{[]string{table}, exitWrongInput, []string{"--from FOLDER", "text:FILE"}},
	} {
		code, stdout, stderr := command(t, append([]string{"show"}, c.args...)...)
		for _, want := range c.want {
			if code != c.code || !strings.Contains(stdout+stderr, want) || strings.Contains(stdout+stderr, "\x1b") {
				t.Errorf("%q: exit code %d, and no %q in\n%s%s", c.args, code, want, stdout, stderr)
				break
			}
		}
	}
}

// A base model that comes with its chat version's template stops after LoRA, also when it samples.
func TestReferenceLoRAStops(t *testing.T) {
	base, tuned := t.TempDir(), t.TempDir()
	if err := os.CopyFS(base, os.DirFS(reftest.Model(t, "SmolLM2-135M"))); err != nil {
		t.Fatal(err)
	}
	saveAs(t, base, "chat_template.jinja", "{% for m in messages %}<|im_start|>{{ m.role }}\n{{ m.content }}<|im_end|>\n"+
		"{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}")
	rows := "question,answer\n"
	for _, ship := range strings.Fields("Aster Juno Tern Skua Petrel Gannet Puffin Heron Osprey Curlew") {
		for _, port := range strings.Fields("Cork Oslo Riga Hull Brest Vigo Kiel Bergen Leith Gdansk") {
			rows += ship + " " + port + ",The " + ship + " comes from " + port + ".\n"
		}
	}
	table := saveAs(t, t.TempDir(), "ships.csv", rows)
	if out := shoalOut(t, "show", table, "--from", reftest.Model(t, "SmolLM2-135M-Instruct"), "--lora"); strings.Contains(
		out, "never trained") {
		t.Errorf("the chat version loses its template:\n%s", out)
	}
	upAlone(t, initFrom(t, base, "--data", table, "--lora", "--steps", "20"), "--out", tuned, "--cores", "2")
	for _, seed := range "0123456789" {
		got := shoalOut(t, "chat", base, "--adapter", tuned, "--prompt", "Isolde Bari", "--temperature=0.7", "--tokens=24",
			"--seed", string(seed))
		if got = strings.TrimSpace(got); strings.Index(got, ".") != len(got)-1 {
			t.Errorf("seed %c: %q", seed, got)
		}
	}
}
