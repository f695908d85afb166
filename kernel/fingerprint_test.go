package kernel_test

import (
	"math"
	"testing"

	"shoal/kernel"
	"shoal/kernel/host"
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

// flushing is a device whose products, and no other ops, flush subnormal results to zero.
type flushing struct{ kernel.Device }

func (d flushing) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	d.Device.MatMul(t, c, a, b, m, n, k, accumulate)
	for i, x := range host.F32(c) {
		if math.Abs(float64(x)) < 0x1p-126 {
			host.F32(c)[i] *= 0
		}
	}
}

func TestFingerprintSeesProductsFlush(t *testing.T) {
	d := ref.New()
	defer d.Close()
	sound, err1 := kernel.Fingerprint(d)
	if got, err := kernel.Fingerprint(flushing{d}); got == sound || err != nil || err1 != nil {
		t.Errorf("fingerprint %s, %v; without flushing %s, %v", got, err, sound, err1)
	}
}
