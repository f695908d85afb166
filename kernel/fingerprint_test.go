package kernel_test

import (
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// Adding an op changes the fingerprint, which could hide a change to the older ops that stored runs depend on.
func TestOpsOfTheFirstReleaseKeepTheirBits(t *testing.T) {
	const want = "56ee28d45c3cbf35"
	d := ref.New()
	defer d.Close()
	if got, err := kernel.BasicFingerprint(d); err != nil || got != want {
		t.Errorf("fingerprint %s, %v; want %s", got, err, want)
	}
}
