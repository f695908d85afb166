//go:build unix

package e2e

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/reftest"
)

func TestTokens(t *testing.T) {
	const dir, ids = "../../../testdata/hf/tokenizer", "[52,2]\n[]\n[35,53]\n"
	for _, c := range []struct {
		dir, input, want string
		code             int
	}{
		{dir, "1<|im_end|>\n\n 2", ids, exitOK},
		{dir, "\ufeff1<|im_end|>\r\n\r\n 2\r\n", ids, exitOK},
		{dir, "1<|im_end|>\r\r 2", ids, exitOK},
		{dir, string(inPowerShell("1<|im_end|>\n\n 2\n")), ids, exitOK},
		{dir, "1\ncaf\xe9\n", "line 2: it is not valid UTF-8", exitWrongInput},
		{t.TempDir(), "1", "tokenizer.json", exitWrongInput},
	} {
		var out bytes.Buffer
		code := cli.Run(t.Context(), []string{"tokens", c.dir}, strings.NewReader(c.input), &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: exit code %d and %q, want %d and %q", c.input, code, &out, c.code, c.want)
		}
	}
}

func TestReferenceTokens(t *testing.T) {
	dirs := map[string]string{"gpt2": reftest.Model(t, "gpt2"), "smol": reftest.Model(t, "SmolLM2-135M-Instruct")}
	packed, err := os.ReadFile("../../../testdata/token-cases.json.gz")
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	var cases []map[string]any
	if err := json.NewDecoder(r).Decode(&cases); err != nil {
		t.Fatal(err)
	}
	for key, dir := range dirs {
		var input, got, want bytes.Buffer
		for _, c := range cases {
			if text := c["s"].(string); !strings.ContainsAny(text, "\r\n") {
				input.WriteString(text + "\n")
				if err := json.NewEncoder(&want).Encode(c[key]); err != nil {
					t.Fatal(err)
				}
			}
		}
		code := cli.Run(t.Context(), []string{"tokens", dir}, &input, &got, t.Output())
		if code != exitOK || got.String() != want.String() {
			t.Errorf("%s: the ids differ; exit code %d", key, code)
		}
		t.Logf("%s: %d lines", key, strings.Count(got.String(), "\n"))
	}
}
