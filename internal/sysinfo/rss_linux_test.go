package sysinfo

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"testing"
)

// A process does not report the peak of the larger one that started it.
func TestPeakIsNotTheParents(t *testing.T) {
	const large = 256 << 20
	if os.Getenv("SHOAL_TEST_CHILD") != "" {
		if peak := PeakRSS(); peak <= 0 || peak >= large {
			t.Fatalf("the child's peak is %d bytes", peak)
		}
		return
	}
	block := bytes.Repeat([]byte{1}, large)
	child := exec.Command(os.Args[0], "-test.run=^TestPeakIsNotTheParents$")
	child.Env = append(os.Environ(), "SHOAL_TEST_CHILD=1")
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	runtime.KeepAlive(block)
}
