package fsdp

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"shoal/kernel"
)

func encoded(t testing.TB, members ...ready) (list [][]byte) {
	t.Helper()
	for _, m := range members {
		b, err := cbor.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		if m.absent {
			b = nil
		}
		list = append(list, b)
	}
	return list
}

// leaderSim feeds a Decider simulated reports on attempts of 16 microbatches. Nothing is really computed.
type leaderSim struct {
	t *testing.T
	d *Decider
	Attempt
	last   *Outcome
	cost   []int64 // by rank: the true cost of a microbatch
	shares []Share // the last attempt's deal
}

// newLeaderSim returns a simulation that has committed its first step.
func newLeaderSim(t *testing.T, cost ...int64) *leaderSim {
	c := &leaderSim{t: t, d: testDecider(t), cost: cost}
	c.d.Hyper.Microbatch, c.d.Hyper.Steps = 1, 10_000
	c.Work = make([]int64, len(cost))
	for r := range cost {
		c.Members = append(c.Members, Member{ID: uint64(100 + r)})
	}
	for k := range c.d.Layout.Ranges {
		c.Owner, c.Backups = append(c.Owner, k%len(cost)), append(c.Backups, []int{(k + 1) % len(cost)})
	}
	c.play(2, nil)
	return c
}

// attempt simulates one attempt. change may alter each Ready.
func (c *leaderSim) attempt(change func(rank int, m *ready)) error {
	step, _, _, _, _ := c.d.next(c.last)
	dealt := c.d.dealStep(step, 16, c.Work)
	c.shares = dealt.shares
	var arrived []int64
	for r, load := range dealt.loads {
		arrived = append(arrived, timeOf(load, c.cost[r]))
	}
	var members []ready
	for r, s := range c.shares {
		m, n := goodReady(c.d), int64(s.Last-s.First)
		m.Step, m.Samples, m.Count, m.Cost, m.Arrived = step, n, n, min(n, 1)*c.cost[r], arrived
		if m.Counts = slices.Repeat([]int{16}, len(m.Counts)); n == 0 {
			m.Max = slices.Repeat([]int16{expZero}, len(m.Max))
		}
		if change != nil {
			change(r, &m)
		}
		members = append(members, m)
	}
	c.Readies = encoded(c.t, members...)
	v, err := c.d.Judge(c.Attempt)
	if err != nil {
		return err
	}
	c.Prev, c.Work = v.Payload, v.Work
	for r, slow := range v.Slow {
		c.Members[r].Slow = slow
	}
	c.last, err = DecodeOutcome(v.Payload)
	return err
}

func (c *leaderSim) play(attempts int, change func(rank int, m *ready)) {
	c.t.Helper()
	for range attempts {
		if err := c.attempt(change); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *leaderSim) slow() (ranks []int) {
	for r, m := range c.Members {
		if m.Slow {
			ranks = append(ranks, r)
		}
	}
	return ranks
}

func only(rank int, change func(*ready)) func(int, *ready) {
	return func(r int, m *ready) {
		if r == rank {
			change(m)
		}
	}
}

func blames(t *testing.T, err error, ranks ...int) {
	t.Helper()
	if b, ok := errors.AsType[*Blame](err); !ok || !slices.Equal(b.Ranks, ranks) {
		t.Errorf("%v, want ranks %v to be blamed", err, ranks)
	}
}

func TestNonsenseHasASender(t *testing.T) {
	for name, change := range map[string]func(*ready){
		"step":        func(m *ready) { m.Step++ },
		"samples":     func(m *ready) { m.Samples++ },
		"labels":      func(m *ready) { m.Count = -7 },
		"many labels": func(m *ready) { m.Count = 1 << 40 },
		"sender":      func(m *ready) { m.NaNFrom = []int{3} },
		"paused":      func(m *ready) { m.Count = paused },
		"counts":      func(m *ready) { m.Counts[0]-- },
		"model":       func(m *ready) { m.Squares = nil },
		"square":      func(m *ready) { m.Square = -1 },
		"cost":        func(m *ready) { m.Cost = 1 << 62 },
		"times":       func(m *ready) { m.Sent = []int64{1} },
		"hashes":      func(m *ready) { m.Cover = make([][]Node, len(m.Counts)) },
		"row":         func(m *ready) { m.Stats = make([]byte, 1<<20) },
		"files":       func(m *ready) { m.Saved = &savedPart{Files: make([]SavedFile, 1000)} },
		"audit":       func(m *ready) { m.Audit = append([]byte{2}, make([]byte, auditBytes)...) },
		"audit twice": func(m *ready) { m.Audit = make([]byte, 2*(1+auditBytes)) },
	} {
		t.Run(name, func(t *testing.T) { blames(t, newLeaderSim(t, 100, 100, 100).attempt(only(1, change)), 1) })
	}
}

func TestClaims(t *testing.T) {
	for name, claim := range map[string]func(*ready){
		"loss":     func(m *ready) { m.Finite = false },
		"gradient": func(m *ready) { m.Max[3] = expNotFinite },
		"huge":     func(m *ready) { m.Max[3] = 100 },
	} {
		t.Run(name+" that nobody else finds", func(t *testing.T) {
			c := newLeaderSim(t, 100, 100, 100)
			exps := c.last.Next
			c.play(1, only(1, claim))
			blames(t, c.attempt(nil), 1)
			if !c.shares[1].idle() || c.last.Kind != EntryRetry || !slices.Equal(c.last.Next, exps) {
				t.Errorf("shares %v after %+v", c.shares, c.last)
			}
		})
		t.Run(name+" that is in the samples", func(t *testing.T) {
			var ends []*Outcome
			for _, c := range []*leaderSim{newLeaderSim(t, 100), newLeaderSim(t, 100, 100, 100)} {
				for c.last.Step == 0 || c.last.Kind == EntryRetry {
					c.play(1, func(r int, m *ready) {
						if s := c.shares[r]; s.First <= 7 && 7 < s.Last {
							claim(m)
						}
					})
				}
				if ends = append(ends, c.last); slices.Max(c.Work) != 100 || slices.Min(c.Work) != 100 {
					t.Errorf("work %v after the check", c.Work)
				}
			}
			a, b := ends[0], ends[1]
			if a.Skipped != b.Skipped || !slices.Equal(a.Used, b.Used) || a.Total != b.Total || b.Attempt != a.Attempt+1 {
				t.Errorf("alone: %+v\nwith one check: %+v", a, b)
			}
		})
	}
	nan := func(m *ready) { m.Finite = false }
	for _, again := range []bool{false, true} {
		c, all := newLeaderSim(t, 100, 100, 100), func(_ int, m *ready) { nan(m) }
		c.play(1, all)
		if c.play(1, func(_ int, m *ready) { m.Finite = !again }); c.last.Kind != EntryCommit || c.last.Skipped != again {
			t.Errorf("all got NaN, and again: %v: %+v", again, c.last)
		}
	}
	t.Run("a little more each time", func(t *testing.T) {
		c := newLeaderSim(t, 100, 100, 100)
		exps := c.last.Next
		c.play(2, only(2, func(m *ready) { m.Max[0] = c.last.Next[0] + headroom + 1 }))
		if blames(t, c.attempt(nil), 2); !slices.Equal(c.last.Next, exps) {
			t.Errorf("exponents %v, were %v", c.last.Next, exps)
		}
	})
}

// An owner with damaged state makes everybody compute NaN. It is identified before any step is skipped.
func TestDamagedOwner(t *testing.T) {
	s := base(t)
	s.weights, s.backups, s.named = []int64{1, 1, 1, 1}, 2, true
	s.started = func(e *Engine) {
		if p := e.units[1].own.p; e.rank == 1 {
			e.dev.Upload(p.Slice(0, 1), kernel.Bytes([]float32{float32(math.NaN())}))
		}
	}
	s.progress = func(o *Outcome, _ []float64, _ []StepHash) {
		if o.Kind == EntryCommit {
			t.Errorf("committed %+v", o)
		}
	}
	_, _, err := s.run(t)
	blames(t, err, 1)
}

// Ranks 0 and 1 hold range 0. Ranks 1 and 2 hold range 1.
func TestWhoDiffersFromTwoIsTheOddOne(t *testing.T) {
	audit := func(k, hash byte) []byte { return append([]byte{k, hash}, make([]byte, auditBytes-1)...) }
	for second, want := range [][]int{{0, 1}, {1}} {
		report := [][]byte{audit(0, 0), append(audit(0, 1), audit(1, byte(second))...), audit(1, 0)}
		blames(t, newLeaderSim(t, 100, 100, 100).attempt(func(r int, m *ready) { m.Audit = report[r] }), want...)
	}
}

func TestFalseCost(t *testing.T) {
	for _, cost := range [][]int64{{1000, 1000}, {1000, 1000, 1000, 1000}, {2500, 1000, 1000, 1000}} {
		c, total := newLeaderSim(t, cost...), int64(0)
		for range 100 {
			c.play(1, only(0, func(m *ready) { m.Cost = min(m.Cost, 1) }))
			total += int64(c.shares[0].Last) * cost[0]
		}
		if fair := finishTime(16, cost); total/100 > fair+fair/8 || c.slow() != nil {
			t.Errorf("costs %v: its work takes %d, a fair step %d; slow: %v", cost, total/100, fair, c.slow())
		}
	}
}

func TestWhoIsSlow(t *testing.T) {
	c := newLeaderSim(t, 1000, 1000, 1000, 2000)
	for _, phase := range []struct {
		cost  int64
		steps int
		slow  []int
	}{{50_000, inARow - 1, nil}, {1000, 1, nil}, {50_000, inARow - 1, nil}, {50_000, 1, []int{1}}, {1000, 300, nil}} {
		c.cost[1] = phase.cost
		if c.play(phase.steps, nil); !slices.Equal(c.slow(), phase.slow) {
			t.Fatalf("after %+v ranks %v are slow", phase, c.slow())
		}
	}
	for _, link := range []struct {
		sent []int64
		slow []int
	}{{[]int64{9000, 9000, 20_000, 9000}, nil}, {[]int64{10, 10, 100, 10}, nil},
		{[]int64{500, 500, 9000, 500}, []int{2}}} {
		if c.play(inARow, func(_ int, m *ready) { m.Sent = link.sent }); !slices.Equal(c.slow(), link.slow) {
			t.Errorf("with links that take %v ranks %v are slow", link.sent, c.slow())
		}
	}
}

func TestSlowWhateverItSays(t *testing.T) {
	c := newLeaderSim(t, 1000, 30_000, 1000, 1000)
	c.Members[3].Lag = time.Second
	c.play(2*inARow, only(1, func(m *ready) { m.Cost = min(m.Cost, 1) }))
	if !slices.Equal(c.slow(), []int{1, 3}) || c.Work[3] < 1e5 {
		t.Errorf("ranks %v are slow, with work %v", c.slow(), c.Work)
	}
}

func TestAllFinite(t *testing.T) {
	for i := range 19 {
		for _, x := range []float64{math.NaN(), math.Inf(-1), -0x1p127} {
			values := slices.Repeat([]float32{-0x1p127}, 19)
			values[i] = float32(x)
			if b, want := kernel.Bytes(values), x == -0x1p127; allFinite(b, 4) != want || allFinite(b[2:], 2) != want {
				t.Errorf("%v at %d", x, i)
			}
		}
	}
}

// The leader waits for a member on standby when it has work, when a checkpoint is due, and at the roll call.
func TestWhoIsWaitedFor(t *testing.T) {
	c, absent := newLeaderSim(t, 1000, 1000), only(1, func(m *ready) { m.absent = true })
	waits := func(why string, change func(int, *ready)) {
		if err := c.attempt(change); !errors.Is(err, ErrNotReady) {
			t.Errorf("%s: %v", why, err)
		}
	}
	waits("work", absent)
	c.Work[1] = maxCost
	clear(c.Owner)
	waits("checkpoint", func(r int, m *ready) {
		m.absent, m.Saved, m.Cover = r == 1, &savedPart{}, make([][]Node, len(m.Counts))
		for i, v := range c.d.Layout.vectors() {
			m.Cover[i] = cover(0, leaves(v.n), leaves(v.n), leavesOf(make([]byte, 4*v.n)))
		}
	})
	c.play(rollCall-2, absent)
	waits("roll call", absent)
}

// Every member suspected of being slow gets a microbatch to be timed on, even if another suspect is much faster.
func TestEverySuspectIsMeasured(t *testing.T) {
	work, suspects := []int64{1895, 5970, 8480}, []int{0, 2}
	oneEach(4, work, suspects)
	shares := Deal(4, 4, work)
	for _, r := range suspects {
		if shares[r].idle() {
			t.Errorf("rank %d computes nothing: costs %v, shares %v", r, work, shares)
		}
	}
}
