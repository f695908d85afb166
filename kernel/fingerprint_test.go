package kernel_test

import (
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// A new op changes the fingerprint, which could hide a change to an old op. Stored runs depend on those.
func TestOpsOfTheFirstReleaseKeepTheirBits(t *testing.T) {
	const want = "56ee28d45c3cbf35"
	d := ref.New()
	defer d.Close()
	if got, err := kernel.BasicFingerprint(d); err != nil || got != want {
		t.Errorf("fingerprint %s, %v; want %s", got, err, want)
	}
}
