//go:build unix

package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"shoal/cmd/shoal/internal/cli"
)

// The exit codes, as users know them.
const (
	exitOK          = 0
	exitFailed      = 1
	exitWrongInput  = 2
	exitInterrupted = 130
)

const noPortMapping = "SHOAL_NO_PORT_MAPPING"

// command runs the program in this process.
func command(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = cli.Run(t.Context(), withoutModel(args), strings.NewReader(""), &out, &errs)
	return code, out.String(), errs.String()
}

// withoutModel adds --out none unless args has --out, so that runs don't write models into the source tree.
func withoutModel(args []string) []string {
	if (args[0] == "up" || args[0] == "testnet") &&
		!slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, "--out") }) {
		return append(slices.Clone(args), "--out", "none")
	}
	return args
}

// shoalOut runs the program in this process and returns its standard output.
func shoalOut(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	if code := cli.Run(t.Context(), withoutModel(args), strings.NewReader(""), &stdout, &stderr); code != exitOK {
		t.Fatalf("%q: exit code %d, stderr %q", args, code, stderr.String())
	}
	return stdout.String()
}

// inPowerShell encodes text as Windows PowerShell 5 does for redirected output: UTF-16 with a byte order mark.
func inPowerShell(text string) []byte {
	b := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

func saveAs(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func folderContents(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, e := range entries {
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[e.Name()] = string(content)
	}
	return files
}

func has(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q is not in %q", want, text)
	}
}

// quote makes a word safe for sh.
func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

func seconds(s float64) string { return fmt.Sprintf("%.3f s", s) }

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
