package shoal

import (
	"testing"

	"shoal/internal/task"
	"shoal/report"
	"shoal/runfile"
	"shoal/status"
)

func TestAboutIslands(t *testing.T) {
	r, err := runfile.Parse([]byte("model: {type: vit, dim: 32, depth: 2, heads: 2}\n" +
		"data: {source: digits, samples: 200, eval: 10}\ntrain: {steps: 100, batch: 32, islands: 4, inner: 10}\n"))
	if err != nil {
		t.Fatal(err)
	}
	islands, err := task.New(t.Context(), r, task.Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	run, first := aboutTask(islands, &Status{Strategy: "islands"})
	_, later := aboutTask(islands, &Status{Step: 10, Members: make([]status.Member, 3)})
	n := run.Parameters
	if run.Strategy != "islands" || first.DownloadBytes != 0 {
		t.Errorf("at step 0: strategy %q, %+v", run.Strategy, first)
	}
	if later.ParameterBytes != 4*n || later.RoundBytes < n || later.RoundBytes > n*11/10 ||
		later.DownloadBytes != 4*n+later.RoundBytes || later.MemoryBytes < 2*later.DownloadBytes {
		t.Errorf("at step 10: %+v of %d parameters", later, n)
	}
}

func TestPeersSeenCountsDevices(t *testing.T) {
	views := []report.View{{Members: []string{"a"}}, {Members: []string{"a", "b"}}}
	devices := &status.Islands{Devices: []status.Device{{Device: report.Device{Peer: "a"}},
		{Device: report.Device{Peer: "tab"}}}}
	if without, with := peersSeen(views, nil), peersSeen(views, devices); without != 2 || with != 3 {
		t.Errorf("%d peers without islands and %d with them, want 2 and 3", without, with)
	}
}

// A run that waits for its peers has no view yet, but a joiner still pays for its share, the data and each step.
func TestAboutCountsAllThatAJoinerFetches(t *testing.T) {
	r, err := runfile.Parse([]byte("model: {type: gpt, vocab: 256, context: 16, dim: 32, depth: 2, heads: 2}\n" +
		"data: {source: text, path: examples/harbour.txt}\ntrain: {steps: 10, batch: 4, microbatch: 1}\n"))
	if err != nil {
		t.Fatal(err)
	}
	text, err := task.New(t.Context(), r, task.Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	defer text.Close()
	run, j := aboutTask(text, &Status{Members: []status.Member{{Rank: -1}}, Missing: 1})
	if n := run.Parameters; j.DownloadBytes != 12*n+text.Manifest.Files[0].Size || j.StepBytes < 8*n ||
		j.WorkFLOPs != float64(6*16*n) || j.WorkSamples != 4 {
		t.Errorf("%+v of %d parameters", j, n)
	}
}
