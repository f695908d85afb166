package cpu_test

import (
	"fmt"
	"strings"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/kerneltest"
)

func open(t testing.TB, cfg cpu.Config) *cpu.Device {
	t.Helper()
	d, err := cpu.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Tests every code path on one thread, and the best path on several threads, even on a machine with fewer cores.
func TestSuite(t *testing.T) {
	configs := []cpu.Config{{Threads: 3}}
	if !testing.Short() {
		configs = append(configs, cpu.Config{Threads: 4})
	}
	for _, path := range gemm.Paths() {
		configs = append(configs, cpu.Config{Path: path, Threads: 1})
	}
	for _, cfg := range configs {
		t.Run(fmt.Sprintf("%s-%d", cfg.Path, cfg.Threads), func(t *testing.T) {
			kerneltest.Run(t, func(t *testing.T) kernel.Device { return open(t, cfg) })
		})
	}
}

func TestBadConfig(t *testing.T) {
	for _, cfg := range []cpu.Config{{Threads: -1}, {Threads: 1 << 20}, {Path: "avx9"}} {
		if d, err := cpu.New(cfg); err == nil || !strings.HasPrefix(err.Error(), "cpu: ") {
			t.Errorf("New(%+v) = %v, %v", cfg, d, err)
		}
	}
}
