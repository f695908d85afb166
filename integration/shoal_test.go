package integration

import (
	"bytes"
	"flag"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/testing/tier"
	"shoal/kernel/cpu/gemm"
	"shoal/runfile"
)

var update = flag.Bool("update", false, "rewrite the golden hash")

// TestOneRunOneHash changes one factor at a time. The hash is also committed, so that other architectures, other
// instruction sets and the noasm build must match it.
func TestOneRunOneHash(t *testing.T) {
	want := runTogether(t, peers(1, nil)...)[0]
	if *update {
		if err := os.WriteFile("../testdata/small.hash", []byte(want.StateHash+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got := golden(t); got != want.StateHash {
		t.Errorf("the small run's state hash is %s, want %s: a change moved the numbers", want.StateHash, got)
	}
	if first, last := want.Loss[0], want.Loss[29]; !(last < first) {
		t.Errorf("loss went from %v to %v", first, last)
	}

	type test struct {
		name   string
		n      int
		change func(i int, c *shoal.Config)
	}
	mesh := func(f func(m *runfile.Mesh)) func(int, *shoal.Config) {
		return func(i int, c *shoal.Config) {
			if i == 0 {
				f(&c.RunFile.Mesh)
			}
		}
	}
	packing := func(p string) func(int, *shoal.Config) {
		return func(i int, c *shoal.Config) {
			if i == 0 {
				c.RunFile.Wire.Packing = p
			}
		}
	}
	weights := func(w ...int64) func(int, *shoal.Config) {
		return func(i int, c *shoal.Config) { c.Memory = w[i] << 30 }
	}
	tests := []test{
		{"again", 1, nil},
		{"2 peers", 2, nil},
		{"3 peers", 3, nil},
		{"5 peers", 5, nil},
		{"weights 5,1,1", 3, weights(5, 1, 1)},
		{"ddp", 2, mesh(func(m *runfile.Mesh) { m.Strategy = "ddp" })},
		{"zero1", 2, mesh(func(m *runfile.Mesh) { m.Strategy = "zero1" })},
		{"zero2", 3, mesh(func(m *runfile.Mesh) { m.Strategy = "zero2" })},
		{"wrap", 3, mesh(func(m *runfile.Mesh) { m.Wrap = "layers:2" })},
		{"reshard true", 3, mesh(func(m *runfile.Mesh) { m.Reshard = "true" })},
		{"reshard false", 2, mesh(func(m *runfile.Mesh) { m.Reshard = "false" })},
		{"recompute always", 2, mesh(func(m *runfile.Mesh) { m.Recompute = "always" })},
		{"recompute never", 2, mesh(func(m *runfile.Mesh) { m.Recompute = "never" })},
		{"packing on", 2, packing("on")},
		{"packing off", 2, packing("off")},
		{"all at once", 3, func(i int, c *shoal.Config) {
			weights(5, 1, 1)(i, c)
			c.Kernel = gemm.Paths()[i%len(gemm.Paths())]
			mesh(func(m *runfile.Mesh) { m.Reshard, m.Recompute = "false", "always" })(i, c)
			packing("on")(i, c)
		}},
	}
	if !tier.Full() {
		tests = slices.DeleteFunc(tests, func(c test) bool { return c.name != "reshard true" && c.name != "all at once" })
	}
	for _, path := range gemm.Paths() {
		tests = append(tests, test{"kernel " + path, 1, func(_ int, c *shoal.Config) { c.Kernel = path }})
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			var samples int64
			lives := make([]*shoal.Live, c.n)
			reports := runTogether(t, peers(c.n, func(i int, cfg *shoal.Config) {
				if c.change != nil {
					c.change(i, cfg)
				}
				cfg.OnLive = func(l *shoal.Live) { lives[i] = l }
			})...)
			for _, got := range reports {
				sameRun(t, want, got)
			}
			var told, computed []int64
			for i, p := range reports[0].Peers {
				samples += p.Samples
				computed = append(computed, p.Samples)
				told = append(told, lives[i].Computed())
			}
			slices.Sort(computed)
			slices.Sort(told)
			if !slices.Equal(told, computed) { // sorted, because the peers' order need not match their ranks
				t.Errorf("Live.Computed returns %v samples, the report has %v", told, computed)
			}
			if want := int64(4*100 + 32); samples != want { // 30 steps are four epochs and two batches
				t.Errorf("peers computed %d samples, want %d", samples, want)
			}
		})
	}
}

// fixed16 gives one hash for any number of peers. fp32 warns that it doesn't.
func TestReduceOverStreams(t *testing.T) {
	tier.NeedFull(t)
	run := func(n int, reduce string, log *bytes.Buffer) *shoal.Report {
		return runTogether(t, peers(n, func(i int, c *shoal.Config) {
			if i == 0 {
				c.RunFile.Precision.Reduce = reduce
				c.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			}
		})...)[0]
	}
	var quiet, loud bytes.Buffer
	one, three := run(1, "fixed16", &quiet), run(3, "fixed16", &quiet)
	sameRun(t, one, three)
	const says = "precision.reduce fp32: the result depends on the peers"
	float := run(2, "fp32", &loud)
	if strings.Contains(quiet.String(), "depends on the peers") || strings.Count(loud.String(), says) != 1 ||
		!strings.Contains(float.Warning(), says) {
		t.Errorf("fixed16 logs %q, fp32 %q and reports %q", quiet.String(), loud.String(), float.Warning())
	}
	if float.Reduce != "fp32" || float.StateHash == one.StateHash || !(float.Loss[29] < float.Loss[0]) {
		t.Errorf("fp32 reported as %s, from loss %v to %v", float.Reduce, float.Loss[0], float.Loss[29])
	}
}
