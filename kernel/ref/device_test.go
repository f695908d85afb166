package ref_test

import (
	"testing"

	"shoal/kernel"
	"shoal/kernel/kerneltest"
	"shoal/kernel/ref"
)

// Running ref against itself checks that every output is written, guards are untouched and faults are noticed.
func TestSuite(t *testing.T) {
	if testing.Short() {
		t.Skip("kernel/cpu's suite runs ref on the same calls")
	}
	kerneltest.Run(t, func(*testing.T) kernel.Device { return ref.New() })
}

// The pinned fingerprint changes only with a deliberate change to the numerics. Update docs/internals/numerics.md with
// it.
func TestFingerprintIsPinned(t *testing.T) {
	const want = "46d99465179d3edb"
	d := ref.New()
	defer d.Close()
	got, err := kernel.Fingerprint(d)
	if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("fingerprint %s, want %s: the result of some op has changed", got, want)
	}
}
