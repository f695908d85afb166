//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
	"shoal/kernel/cpu"
	"shoal/kernel/cpu/gemm"
)

// kernelsIn returns the sorted names of a module's kernels.
func kernelsIn(ptx string) (names []string) {
	for _, m := range regexp.MustCompile(`\.entry (\w+)`).FindAllStringSubmatch(ptx, -1) {
		names = append(names, m[1])
	}
	slices.Sort(names)
	return names
}

// prove compares a GPU that has these settings with a code path of the processor. It returns the kernels that have run.
func prove(t *testing.T, settings, path string) ([]string, error) {
	t.Setenv("SHOAL_TESTDRIVER", settings)
	d := openWith(t, Config{Fast: true, OwnKernels: true})
	defer d.Close()
	host, err := cpu.New(cpu.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	err = d.Prove(host)
	return slices.Sorted(maps.Keys(d.functions)), err
}

func TestProofRunsEveryKernel(t *testing.T) {
	for settings, ptx := range map[string]string{"capability=61": ptxSM60, "capability=86": ptxSM80} {
		if got, err := prove(t, settings, ""); err != nil || !slices.Equal(got, kernelsIn(ptx)) {
			t.Errorf("%s: %v after the kernels %v, want %v", settings, err, got, kernelsIn(ptx))
		}
	}
}

// A sound card must not be refused because of the processor that it is compared with.
func TestProofWithEveryProcessor(t *testing.T) {
	tier.NeedLong(t)
	for _, path := range gemm.Paths() {
		if _, err := prove(t, "capability=90", path); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// unflushed matches the kernels that may flush, and those that only move bits or compute with integers.
var unflushed = regexp.MustCompile(
	`^(fast_.*|add_i32|sum_squares|max_abs|(to|from)_bf16|embedding(|_begin|_count|_order))$`)

func TestProofFindsOneBadKernel(t *testing.T) {
	names := []string{"matmul_nt_large"}
	if tier.Long() {
		names = kernelsIn(ptxSM80 + ptxSM90a)
	}
	for _, name := range names {
		card := "capability=86 "
		if strings.HasSuffix(name, "sm90a") {
			card = "capability=90 "
		}
		if _, err := prove(t, card+"short="+name, ""); err == nil {
			t.Errorf("%s passes without its first block", name)
		}
		if unflushed.MatchString(name) {
			continue
		}
		if _, err := prove(t, card+"flush="+name, ""); err == nil || !strings.Contains(err.Error(), "results differ") {
			t.Errorf("%s flushes subnormals: %v", name, err)
		}
	}
}
