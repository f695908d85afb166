package fsdp

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"shoal/kernel"
	"shoal/model"
)

// chatSizes returns Sizes.Step for m chats of log-normal length: median 300 tokens, sigma 1.2, at most 8,192.
func chatSizes(m int) func(step int) []int64 {
	return func(step int) (sizes []int64) {
		rng := rand.New(rand.NewPCG(7, uint64(step)))
		for range m {
			n := min(8192, 300*math.Exp(1.2*rng.NormFloat64()))
			sizes = append(sizes, 1+int64(n*MeanSize/600))
		}
		return sizes
	}
}

// Whatever the sizes and costs, each microbatch is dealt once, and the members that compute are Deal's.
func TestDealBySize(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for range 3000 {
		step, m, work := rng.IntN(4096), 1+rng.IntN(20), make([]int64, 1+rng.IntN(8))
		equal := rng.IntN(3) == 0
		for r := range work {
			if !equal {
				work[r] = []int64{0, NoWork, 100, 100 + rng.Int64N(300), 5000, math.MaxInt64}[rng.IntN(6)]
			}
		}
		sizes := chatSizes(m)(step)
		x := newDealing(step, m, sizes, work, false)
		for i, number := range slices.Sorted(slices.Values(x.order)) {
			if i != number || len(x.order) != m || x.shares[len(work)-1].Last != m {
				t.Fatalf("work %v, sizes %v: %+v", work, sizes, x)
			}
		}
		byCount := Deal(step, m, work)
		for r, s := range byCount {
			if s.idle() != x.shares[r].idle() {
				t.Fatalf("step %d, work %v: shares %v, but Deal's are %v", step, work, x.shares, byCount)
			}
		}
		// Among equal members, moving the busiest one's smallest microbatch to the least busy one gains nothing.
		most := slices.Index(x.loads, slices.Max(x.loads))
		if last := x.order[x.shares[most].Last-1]; equal && x.loads[most]-sizes[last] > slices.Min(x.loads) {
			t.Fatalf("sizes %v: loads %v", sizes, x.loads)
		}
		d := Decider{Hyper: Hyper{Reduce: Float32}}
		if x := d.deal(step, m, sizes, work); x.order != nil || !slices.Equal(x.shares, byCount) {
			t.Fatalf("in fp32, sizes must not change who computes what: %+v", x)
		}
	}
}

// playChats lets the real leader deal steps of uneven chats. A member takes its true cost for its load, give or take a
// tenth, plus overhead for each step. All wait for the last, as they do in the gathers. playChats returns how many
// times as fast they are as rank 0 alone.
func playChats(c *leaderSim, steps int, overhead int64) float64 {
	c.d.Sizes.Step = chatSizes(16)
	rng := rand.New(rand.NewPCG(1, 2))
	var alone, together int64
	for range steps {
		step, _, _, _, _ := c.d.next(c.last)
		loads, busy := c.d.Loads(c.Prev, c.Work), make([]int64, len(c.cost))
		for r, load := range loads {
			if load > 0 {
				busy[r] = overhead + timeOf(load, c.cost[r])*(90+rng.Int64N(21))/100
			}
		}
		end, arrived := slices.Max(busy), make([]int64, len(busy))
		for r := range busy {
			arrived[r] = min(busy[r], 1) * (end - (end-busy[r])/30) // its own last stage is all that it is ahead
		}
		c.play(1, func(r int, m *ready) {
			if m.Arrived = arrived; loads[r] > 0 {
				m.Cost = costOf(busy[r], loads[r])
			}
		})
		if slow := c.slow(); len(slow) > 0 {
			c.t.Fatalf("step %d: ranks %v count as slow, with work %v", step, slow, c.Work)
		}
		for _, size := range c.d.Sizes.Step(step) {
			alone += timeOf(size, c.cost[0])
		}
		alone, together = alone+overhead, together+end
	}
	return float64(alone) / float64(together)
}

// Uneven chats keep the members busy, and their lengths don't pass for the members' speeds.
func TestUnevenChats(t *testing.T) {
	const second = 1_000_000
	for _, x := range []struct {
		cost     []int64
		overhead int64
		least    float64
	}{
		{[]int64{second, second, second, second}, 0, 3.0},
		{[]int64{second, second}, 0, 1.8},
		{[]int64{second, 2 * second, 2 * second}, 0, 1.8},
		{[]int64{second, second, second, second}, second, 2.6},
	} {
		c := newLeaderSim(t, x.cost...)
		got := playChats(c, 300, x.overhead)
		t.Logf("costs %v, overhead %d: %.2f times one; work %v", x.cost, x.overhead, got, c.Work)
		if got < x.least {
			t.Errorf("costs %v: %.2f times as fast as one, want %v", x.cost, got, x.least)
		}
		for r, cost := range x.cost {
			if c.Work[r] < cost*8/10 || c.Work[r] > cost*3/2 {
				t.Errorf("costs %v are taken for %v", x.cost, c.Work)
			}
		}
	}
}

// A step with one very long chat changes nobody's cost, and a member that really is slow is still found.
func TestCostsFollowSizes(t *testing.T) {
	c := newLeaderSim(t, 1000, 1000, 1000)
	c.d.Sizes.Step = func(int) []int64 { return append(slices.Repeat([]int64{10}, 15), 15_850) }
	c.play(1, func(r int, m *ready) {
		if m.Arrived = []int64{15_850, 15_850, 15_850}; m.Samples > 1 {
			m.Cost = 5000 // mostly overhead
		}
	})
	if slices.Max(c.Work) != 1000 || slices.Min(c.Work) != 1000 {
		t.Errorf("work %v", c.Work)
	}
	c.d.Sizes.Step, c.cost[2] = chatSizes(16), 10_000
	if c.play(200, nil); !slices.Equal(c.slow(), []int{2}) {
		t.Errorf("ranks %v are slow, with work %v", c.slow(), c.Work)
	}
}

// reads records the first sample of each microbatch that is read.
type reads struct {
	Dataset
	first *sync.Map
}

func (d reads) Read(indices []int, b *model.Batch) error {
	d.first.Store(indices[0], true)
	return d.Dataset.Read(indices, b)
}

// Sizes change who computes what, in steps and evaluations, but no result.
func TestSizesChangeNoHash(t *testing.T) {
	for _, format := range []Format{Fixed32, Fixed16} { // the latter rounds by the number of the microbatch
		s := language(t)
		s.hyper.Reduce, s.hyper.Steps = format, 3
		want := s.mustRun(t)[0]
		s.weights, s.named = []int64{1, 1, 1}, true
		s.sizes = Sizes{Step: chatSizes(6), Eval: func() []int64 { return []int64{1, 1, 1, 1, 5000, 1, 1, 1, 1, 1} }}
		if got := s.mustRun(t)[0]; got.StateHash != want.StateHash || got.EvalLoss != want.EvalLoss {
			t.Errorf("%s: hash %s and loss %v, want %s and %v", format, got.StateHash, got.EvalLoss, want.StateHash,
				want.EvalLoss)
		}
		held := make([]sync.Map, 3)
		s.named, s.work = false, []int64{1, 1, 1}
		s.change = func(rank int, c *Config) { c.Eval = reads{c.Eval, &held[rank]} }
		s.mustRun(t)
		for sample := range held[0].Range {
			if sample != 4*s.hyper.Microbatch {
				t.Errorf("%s: rank 0 should evaluate only the long microbatch, but has sample %d", format, sample)
			}
		}
	}
}

func TestLoadsOfAnAttempt(t *testing.T) {
	d := &Decider{Layout: &Layout{}, Hyper: Hyper{Steps: 5, Batch: 2, Microbatch: 1},
		BatchSize: func(int) int { return 2 }}
	if got := d.Loads(nil, []int64{1, 1}); got != nil {
		t.Errorf("without sizes: %v", got)
	}
	d.Sizes.Step = func(int) []int64 { return []int64{30, 700} }
	d.Sizes.Eval = func() []int64 { return append(slices.Repeat([]int64{5}, 16), 900, 2) } // two rounds
	for _, x := range []struct {
		evalEvery  int
		work, want []int64
	}{
		{0, []int64{1, 1}, []int64{700, 30}},
		{0, []int64{NoWork, 1}, []int64{0, 730}},
		{1, []int64{1, 1}, []int64{40, 900}},
	} {
		d.Hyper.EvalEvery = x.evalEvery
		if got := d.Loads(nil, x.work); !slices.Equal(got, x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}

// A long microbatch gets all the cores, and similar ones get a part each.
func TestAbreast(t *testing.T) {
	for _, x := range []struct {
		tokens []int
		want   int
	}{
		{[]int{0, 0, 0}, 3},
		{[]int{90, 100, 110, 60}, 4},
		{[]int{8000, 100, 100, 100}, 1},
		{append(slices.Repeat([]int{100}, 14), 200), 4},
	} {
		var w work
		for _, n := range x.tokens {
			w.list = append(w.list, &microbatch{DeviceBatch: model.DeviceBatch{Tokens: kernel.Buffer{Len: n}}})
		}
		if got := w.abreast(); got != x.want {
			t.Errorf("%v: %d, want %d", x.tokens, got, x.want)
		}
	}
}
