package e2e

import (
	"testing"
	"time"
)

// TestLoRAOnSlowLink compares two daemons on a home connection with one alone.
func TestLoRAOnSlowLink(t *testing.T) {
	needLinks(t)
	run, _ := demo(t, "--lora", "16")
	one := upAlone(t, run)
	two := reportOf(t, newSlowLAN(t, 2, "100mbit", 20*time.Millisecond).lan, run)
	ratio := one.StepSeconds() / two.StepSeconds()
	t.Logf("a step takes %.2f s alone and %.2f s on two: %.2f times as fast", one.StepSeconds(), two.StepSeconds(), ratio)
	for _, p := range two.Peers {
		t.Logf("rank %d: %d samples, %+v", p.Rank, p.Samples, p.StepMS())
	}
	if two.StateHash != one.StateHash || ratio < 1.6 {
		t.Errorf("state hash %s; want %s and 1.6 times the speed", two.StateHash, one.StateHash)
	}
}
