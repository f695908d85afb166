//go:build unix

package e2e

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"shoal/internal/testing/tier"
)

// If the reader exits after one line, as `head -1` does, the run still finishes and writes its report.
func TestReaderThatGoes(t *testing.T) {
	tier.NeedFull(t)
	report := filepath.Join(t.TempDir(), "report")
	for _, args := range [][]string{
		{"testnet", "--run", writeRun(t, smallRun(20)), "--peers", "2", "--report", report},
		{"help"},
	} {
		cmd := exec.Command(self(t), withoutModel(args)...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReaderSize(out, 16).ReadString('\n'); err != nil || line == "" {
			t.Errorf("%q: first line %q, %v", args, line, err)
		}
		out.Close()
		if err := cmd.Wait(); err != nil || stderr.Len() > 0 {
			t.Errorf("%q: ended with %v, stderr %q", args, err, stderr.String())
		}
	}
	if _, err := os.Stat(filepath.Join(report, "report.json")); err != nil {
		t.Error(err)
	}
}
