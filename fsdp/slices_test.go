package fsdp

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"shoal/kernel"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
)

// inSlices makes root units travel in slices of about n elements. The test must not be parallel.
func inSlices(t *testing.T, n int) {
	before := leastSlice
	leastSlice = n
	t.Cleanup(func() { leastSlice = before })
}

// The slices cover each part exactly once, in order, and their tags differ.
func TestSlicesCoverAPart(t *testing.T) {
	r := rand.New(rand.NewPCG(8, 3))
	for range 200 {
		var runs []run
		var want, got []int
		for off := r.IntN(9); r.IntN(4) > 0; off += 1 + r.IntN(9) {
			runs = append(runs, run{off, 1 + r.IntN(40)})
			for range runs[len(runs)-1].n {
				want, off = append(want, off), off+1
			}
		}
		inSlices(t, 1+r.IntN(50))
		l := &Layout{Units: []UnitLayout{{Len: 300}, {Len: 300}}}
		for i := range l.slices(0) {
			s, start := l.slice(0, i), len(got)
			s.each(runs, len(want), func(off, n, at int) {
				if at != len(got)-start {
					t.Fatalf("%+v of %v: a piece at %d, want %d", s, runs, at, len(got)-start)
				}
				for k := range n {
					got = append(got, off+k)
				}
			})
			if back := l.tagged(int(s.tag(2))); back != s || s.in(len(want)) != (run{start, len(got) - start}) {
				t.Fatalf("%+v of %v: its tag means %+v, and its share is %v", s, runs, back, s.in(len(want)))
			}
		}
		if unknown := l.tagged(1 + l.slices(0)); !slices.Equal(got, want) || unknown.unit < 2 {
			t.Fatalf("%d slices of %v have %v; the next tag means %+v", l.slices(0), runs, got, unknown)
		}
	}
}

// Slices change neither the hash nor the final model, which only its keepers receive.
func TestSlicesChangeNothing(t *testing.T) {
	run := func(s setup, keepers []int) (hash string, models []map[string]string) {
		var mu sync.Mutex
		models, s.exporting = make([]map[string]string, len(s.weights)), true
		s.change = func(rank int, c *Config) {
			view := *c.Start.View
			view.Keepers, view.Spared = keepers, !slices.Contains(keepers, rank)
			c.Start.View, models[rank] = &view, map[string]string{}
			c.Export = func(p model.Param, values []float32) error {
				mu.Lock()
				defer mu.Unlock()
				models[rank][p.Name] = string(kernel.Bytes(values))
				return nil
			}
		}
		return s.mustRun(t)[0].StateHash, models
	}
	for name, change := range map[string]func(*setup){
		"alone":     func(s *setup) {},
		"uneven":    func(s *setup) { s.weights, s.backups = []int64{1, 1 << 40, 1}, 1 },
		"backups":   func(s *setup) { s.weights, s.backups = []int64{1, 2, 1, 1}, 2 },
		"idle":      func(s *setup) { s.weights = slices.Repeat([]int64{1}, 8) },
		"float32":   func(s *setup) { s.weights, s.params = []int64{2, 1}, kernel.F32 },
		"floats":    func(s *setup) { s.weights, s.hyper.Reduce = []int64{1, 1, 1}, Float32 },
		"frozen":    func(s *setup) { s.weights, s.frozen = []int64{3, 1, 1}, freezeBlocks },
		"zero1":     func(s *setup) { s.weights, s.strategy = []int64{1, 1, 1}, Zero1 },
		"ddp":       func(s *setup) { s.weights, s.strategy = []int64{1, 1}, DDP },
		"offloaded": func(s *setup) { offloaded(s); s.weights, s.strategy = []int64{1, 2}, Zero2 },
	} {
		t.Run(name, func(t *testing.T) {
			s := base(t)
			s.hyper.Steps, s.hyper.Warmup = 2, 0
			change(&s)
			last := len(s.weights) - 1
			hash, want := run(s, []int{0})
			inSlices(t, 100)
			got, models := run(s, []int{last})
			if n := NewLayout(s.model, nil).slices(0); got != hash || n < 5 {
				t.Errorf("in %d slices, the hash is %s instead of %s", n, got, hash)
			}
			if !maps.Equal(models[last], want[0]) || len(want[0]) == 0 || last > 0 && len(models[0]) > 0 {
				t.Errorf("the keeper's model differs, or another member got one too")
			}
		})
	}
}

// An embedding's and a head's gradients have the same bits in slices, whatever the format and whoever shares them.
func TestGradientsInSlices(t *testing.T) {
	tied, errTied := gpt.New(gpt.Config{Vocab: 97, Context: 4, Dim: 16, Depth: 1, Heads: 2})
	apart, errApart := llama.New(llama.Config{Vocab: 97, Context: 4, Dim: 16, Depth: 1, Heads: 2, Hidden: 8, Untied: true})
	if err := cmp.Or(errTied, errApart); err != nil {
		t.Fatal(err)
	}
	for _, m := range []model.Model{tied, apart} {
		for _, format := range []Format{Fixed32, Fixed16, Float32} {
			for microbatch, head := range map[int]bool{3: true, 5: false} {
				t.Run(fmt.Sprintf("%T %s %d", m, format, microbatch), func(t *testing.T) {
					s := base(t)
					s.model, s.train, s.eval, s.weights = m, repeating{m.Sample()}, nil, []int64{1, 2}
					s.hyper.Steps, s.hyper.Warmup, s.hyper.Reduce = 2, 0, format
					s.hyper.Batch, s.hyper.Microbatch = 20, microbatch
					want := s.mustRun(t)[0].StateHash
					inSlices(t, 100)
					c, l := Config{Model: m, Hyper: s.hyper}, NewLayout(m, nil)
					if c.sunk(l, 0) < 0 || c.sunk(l, 2) >= 0 != head {
						t.Errorf("in slices: tensor %d of the embedding, and %d of the head", c.sunk(l, 0), c.sunk(l, 2))
					}
					if got := s.mustRun(t)[0].StateHash; got != want {
						t.Errorf("the hash is %s instead of %s", got, want)
					}
				})
			}
		}
	}
}

// A large root unit is in memory twice: gathered, and as the sum of its gradients.
func TestRootIsNotTheFloor(t *testing.T) {
	m, err := gpt.New(gpt.Config{Vocab: 4096, Context: 4, Dim: 16, Depth: 2, Heads: 2})
	if err != nil {
		t.Fatal(err)
	}
	inSlices(t, 1000)
	root := int64(4 * NewLayout(m, nil).Units[0].Len)
	for _, params := range []kernel.DType{kernel.F32, kernel.BF16} {
		t.Run(fmt.Sprint(params), func(t *testing.T) {
			s := base(t)
			s.model, s.train, s.eval, s.params, s.weights = m, repeating{m.Sample()}, nil, params, []int64{1, 1, 1, 1}
			s.hyper.Steps, s.hyper.Warmup, s.hyper.Batch, s.hyper.Microbatch, s.exporting = 1, 0, 4, 1, true
			var mu sync.Mutex
			var estimate int64
			s.change = func(_ int, c *Config) {
				mu.Lock()
				defer mu.Unlock()
				c.Ahead = 1
				rest, peak := Need(c)
				estimate = peak - rest
			}
			_, devices, err := s.run(t)
			if err != nil {
				t.Fatal(err)
			}
			for r, d := range devices {
				if got := d.Meter().Peak(kernel.Gathered) + d.Meter().Peak(kernel.GradientWork); got > estimate ||
					estimate > root*11/4 {
					t.Errorf("rank %d: a step takes %d bytes, estimated %d, for a root unit of %d", r, got, estimate, root)
				}
			}
		})
	}
}

// repeating is a data set whose samples each repeat one token.
type repeating struct{ spec model.Spec }

func (repeating) Len() int           { return 64 }
func (c repeating) Spec() model.Spec { return c.spec }

func (c repeating) Read(indices []int, b *model.Batch) error {
	*b = model.Batch{N: len(indices)}
	for _, i := range indices {
		b.Tokens = append(b.Tokens, slices.Repeat([]int32{int32(i * 7 % 97)}, c.spec.Tokens)...)
	}
	b.Labels = b.Tokens
	return nil
}
