package task

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"shoal/internal/data"
	"shoal/runfile"
)

type lengths []int

func (l lengths) Len() int         { return len(l) }
func (l lengths) Length(i int) int { return l[i] }

// The batch that is chosen for uneven chats keeps the peers busy. The model has the shape of SmolLM2-135M.
func TestBatchKeepsPeersBusy(t *testing.T) {
	rng, uneven := rand.New(rand.NewPCG(1, 2)), make(lengths, 5000)
	for i := range uneven {
		uneven[i] = 1 + int(min(8191, 300*math.Exp(1.2*rng.NormFloat64())))
	}
	even := lengths(slices.Repeat([]int{100}, 360))
	for _, c := range []struct {
		chats        lengths
		peers, batch int
		speedup      float64
	}{
		{uneven, 1, 4, 1}, {uneven, 2, 16, 1.7}, {uneven, 4, 32, 3},
		{uneven[:400], 4, 12, 2}, // a larger batch would leave too few steps
		{even, 2, 4, 2}, {even, 3, 6, 3}, {even, 8, 8, 8},
	} {
		d := runfile.Read([]byte("model: {type: llama, dim: 576, depth: 30, heads: 9}\ntrain: {microbatch: 1}"))
		d.Default("train.batch", 4)
		s := &Survey{Samples: len(c.chats), parameters: 135e6, lengths: c.chats}
		s.fitToPeers(d, c.peers, false)
		run, err := d.Run()
		if err != nil {
			t.Fatal(err)
		}
		speedup := s.busy(run, c.peers) * float64(c.peers)
		t.Logf("%d chats, %d peers: batch %d, %.2f times one", s.Samples, c.peers, run.Train.Batch, speedup)
		if run.Train.Batch != c.batch || speedup < c.speedup*0.999 {
			t.Errorf("want batch %d and %v times one", c.batch, c.speedup)
		}
		if pass := data.StepsPerEpoch(s.Samples, run.Train.Batch); run.Train.Steps != pass {
			t.Errorf("%d steps, but a pass has %d", run.Train.Steps, pass)
		}
	}
}

// A new run file fits the longest chat and sees all of them. One that leaves these keys out keeps its defaults.
func TestChooseLeavesDefaultsAlone(t *testing.T) {
	words := append([]int{2500}, slices.Repeat([]int{3}, 199)...)
	if run := openDraft(t, chatDraft(t, 8192, words)).Run; run.Model.Context != 2048 || run.Train.Steps != 20 ||
		run.Train.Batch != 4 {
		t.Errorf("defaults: context %d, %+v", run.Model.Context, run.Train)
	}
	d := chatDraft(t, 8192, words)
	s, err := Choose(t.Context(), d, 1, false)
	if err != nil {
		t.Fatal(err)
	}
	run, err := d.Run()
	if longest := s.lengths.Length(0); err != nil || longest <= 2500 || run.Model.Context < longest ||
		run.Model.Context > longest+16 || run.Train.Steps != 45 {
		t.Errorf("chosen for %d tokens: context %d, %+v, %v", longest, run.Model.Context, run.Train, err)
	}
}

// A run with train.epochs is the run with as many steps, whether its draft or its task counts them.
func TestEpochs(t *testing.T) {
	hash := func(text string) string {
		run, err := runfile.Parse([]byte("data: {samples: 100}\ntrain: {batch: 16, " + text + "}"))
		if err != nil {
			t.Fatal(err)
		}
		tk, err := New(t.Context(), run, Inputs{})
		if err != nil {
			t.Fatal(err)
		}
		return tk.Fingerprint
	}
	if want := hash("steps: 14"); hash("epochs: 2") != want || hash("epochs: 2, steps: 900") != want ||
		hash("epochs: 3") == want {
		t.Error("two epochs should be 14 steps")
	}
	d := chatDraft(t, 512, slices.Repeat([]int{3}, 100))
	d.Set("train.epochs", 10)
	if train := openDraft(t, d).Run.Train; train.Steps != 230 || train.Warmup != 23 || train.EvalEvery != 23 {
		t.Errorf("%+v", train)
	}
	d = runfile.Read([]byte("train: {epochs: 2}"))
	d.Set("train.steps", 5)
	if run, err := d.Run(); err != nil || run.Train.Epochs != 0 {
		t.Errorf("a flag should override the file: %+v, %v", run.Train, err)
	}
}

// On a link, each peer gets four microbatches, and up to eight if the data allows.
func TestBatchOnALink(t *testing.T) {
	for samples, want := range map[int]int{6: 6, 100: 8, 360: 12, 5000: 16} {
		d := runfile.Read([]byte("model: {type: llama, dim: 576, depth: 30, heads: 9}\ntrain: {microbatch: 1, warmup: 0}"))
		d.Default("train.batch", 4)
		(&Survey{Samples: samples, parameters: 135e6}).fitToPeers(d, 2, true)
		if run, err := d.Run(); err != nil || run.Train.Batch != want {
			t.Errorf("%d samples: batch %d, %v; want %d", samples, run.Train.Batch, err, want)
		}
	}
}
