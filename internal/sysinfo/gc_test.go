package sysinfo

import (
	"runtime"
	"runtime/metrics"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		live, scanned uint64
		want          int
	}{{0, 0, 100}, {20 << 20, 0, 100}, {400 << 20, 8 << 20, 10}, {4 << 30, 8 << 20, 3}, {1 << 30, 1 << 30, 100}} {
		if got := gcPercent(c.live, c.scanned); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestLimitGarbageFollowsTheHeap(t *testing.T) {
	await := func(lo, hi uint64) {
		t.Helper()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for range 10_000 {
			runtime.GC()
			if metrics.Read(s); lo <= s[0].Value.Uint64() && s[0].Value.Uint64() <= hi {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d to %d", s[0].Value.Uint64(), lo, hi)
	}
	LimitGarbage()
	tensor := make([]byte, 256<<20)
	await(10, 15)
	runtime.KeepAlive(tensor)
	await(100, 100)
}
