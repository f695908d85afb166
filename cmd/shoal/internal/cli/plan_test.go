package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"shoal"
)

func TestBitRate(t *testing.T) {
	for _, tc := range []struct {
		text string
		want float64 // 0 means refused
		back string
	}{
		{"100Mbit", 1e8, "100Mbit"}, {"1Gbit/s", 1e9, "1Gbit"}, {"1.5 Mbit", 1.5e6, "1.5Mbit"}, {"10MB", 8e7, "80Mbit"},
		{"56kbit", 56e3, "56kbit"}, {"300bit", 300, "300bit"}, {"2GB/s", 16e9, "16Gbit"}, {"1e3kbit", 1e6, "1Mbit"},
		{"100B", 800, "800bit"},
		{"fast", 0, ""}, {"", 0, ""}, {"100", 0, ""}, {"100Mb", 0, ""}, {"-1Mbit", 0, ""}, {"0Mbit", 0, ""},
		{"nanMbit", 0, ""}, {"infGbit", 0, ""}, {"1e300Gbit", 0, ""},
		{"Mbit", 0, ""}, {"0x1pMbit", 0, ""}, {"1_0Mbit", 0, ""},
	} {
		var r bitRate
		err := r.Set(tc.text)
		if tc.want == 0 {
			if err == nil || r != 0 {
				t.Errorf("%q was read as %v", tc.text, float64(r))
			}
			continue
		}
		if err != nil || float64(r) != tc.want || r.String() != tc.back {
			t.Errorf("%q was read as %v (%s, %v), want %v (%s)", tc.text, float64(r), r.String(), err, tc.want, tc.back)
		}
	}
}

func TestPrintPlan(t *testing.T) {
	network := 123.4
	for _, p := range []shoal.Plan{
		{Name: "digits", Model: "vision transformer, 12 blocks of width 64, images of 28 x 28", Strategy: "fsdp",
			Backups: 1, Peers: 4,
			Here: 1, Microbatches: 8, Share: 2, Fits: true, Backend: "cpu/avx512", Cores: 2, StepSeconds: 0.0012},
		{Name: strings.Repeat("n", 30), Model: "GPT, 1024 blocks of width 16384, context 65536", Strategy: "zero2",
			Backups: 8, Peers: 32, Here: 32,
			ModelParameters: 3e12, RestBytes: 1 << 50, PeakBytes: 1 << 50, NeedBytes: 1 << 50, LimitBytes: 1 << 50,
			StepTraffic: 1 << 50, RunTraffic: 1 << 50, Microbatches: 65536, Share: 65536,
			Backend: "cpu/generic", Cores: 4096, LinkBits: 1e15,
			NetworkSeconds: &network, StepSeconds: 1234.5, SamplesPerSecond: 1e9},
	} {
		var b strings.Builder
		if err := printPlan(&b, &p); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
				t.Errorf("a line of %d columns: %q", n, line)
			}
		}
		if strings.Contains(b.String(), "TOO LITTLE") == p.Fits ||
			strings.Contains(b.String(), "--link") != (p.NetworkSeconds == nil) {
			t.Errorf("printed %s", b.String())
		}
	}
}

func TestPlanCountsTheDownload(t *testing.T) {
	p := &shoal.Plan{Peers: 3, Steps: 12, PassSteps: 12, StepSeconds: 10, DownloadBytes: 1 << 28, DownloadSeconds: 240}
	p.Options.Alone = shoal.PlanOption{Mode: "alone", Steps: 12, Seconds: 180}
	p.Options.Sharded = shoal.PlanOption{Mode: "sharded", Steps: 12, Seconds: 360, DownloadSeconds: 240}
	var b strings.Builder
	if err := printPlan(&b, p); err != nil {
		t.Fatal(err)
	}
	has(t, b.String(), "6.0 minutes  12 steps, and the download")
	has(t, b.String(), "Start without --peers")
}

func TestWhenPlanSaysSlower(t *testing.T) {
	for alone, want := range map[float64]bool{0: false, 1100: false, 1300: true} {
		var b strings.Builder
		err := printPlan(&b, &shoal.Plan{Peers: 2, SamplesPerSecond: 1200, AloneSamplesPerSecond: alone})
		if err != nil || strings.Contains(b.String(), "slower than one: 1200 samples a second, and ") != want {
			t.Errorf("%v: %s", err, &b)
		}
	}
}
