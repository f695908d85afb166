package mesh

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"shoal/scripts/internal/torch"
)

// variant is one form of PyTorch's distributed training, with Shoal's targets relative to it.
type variant struct {
	key, name   string
	root, block float64 // bytes that its collectives move per parameter of the root unit and of a block
	speed       float64 // target speedup
	raw         float64 // upper limit for Shoal's bytes as a fraction of its bytes; 0 for no target
	packed      float64
	memory      float64
}

// variants lists them all. FSDP2 gathers parameters once, or twice for resharded blocks, and reduce-scatters gradients.
// DDP reduce-scatters gradients and then gathers them.
var variants = []variant{
	{key: "ddp", name: "DDP", root: 8, block: 8, speed: 1.5, raw: 1, memory: 1},
	{key: "fsdp", name: "FSDP2, float32", root: 8, block: 12, speed: 1.5, raw: 0.68, packed: 0.47, memory: 1},
	{key: "fsdp keep", name: "FSDP2, float32, not resharded", root: 8, block: 8, speed: 1.5},
	{key: "fsdp bf16", name: "FSDP2, bf16/float32", root: 6, block: 8, speed: 1.5, raw: 1, packed: 0.70, memory: 1},
	{key: "fsdp bf16 keep", name: "FSDP2, bf16/float32, not resharded", root: 6, block: 6, speed: 1.5},
}

// least returns the minimum number of bytes that each of n processes must send per step.
func (w variant) least(parameters, inBlocks int64, n int) float64 {
	return (w.block*float64(inBlocks) + w.root*float64(parameters-inBlocks)) * float64(n-1) / float64(n)
}

// group is a PyTorch process group. Its processes live for all rounds and are idle between turns.
type group struct {
	processes []*torch.Process
	kill      context.CancelFunc
	folder    string // holds the rendezvous file
}

type begin struct {
	Ask    string         `json:"ask"`
	Rank   int            `json:"rank"`
	World  int            `json:"world"`
	File   string         `json:"file"`
	Way    string         `json:"way"`
	Model  string         `json:"model"`
	Config map[string]int `json:"config"`
	Batch  int            `json:"batch"` // samples per process
}

type begun struct {
	Parameters    int64
	Memory        int64 // peak bytes before the model is built
	Python, Torch string
	Threads       int
}

type steps struct {
	Ask   string `json:"ask"`
	Count int    `json:"count"`
}

type took struct {
	Seconds float64 // wall time of all steps
	CPU     float64 // CPU seconds of this process
	Memory  int64   // peak bytes so far
}

// theirs starts the processes of a variant, and stores their versions and base memory in r.
func (p part) theirs(ctx context.Context, c *config, w variant, r *result) (contender, error) {
	n, threads := p.processes, max(1, c.cores/p.processes)
	g, err := start(ctx, c.python, n, threads)
	if err != nil {
		return contender{}, err
	}
	answers, err := ask[begun](g, func(rank int) any {
		return begin{Ask: "begin", Rank: rank, World: n, File: filepath.Join(g.folder, "meet"),
			Way: w.key, Model: p.model.kind, Config: p.model.config, Batch: r.Batch / n}
	})
	if err != nil {
		return contender{}, errors.Join(err, g.close())
	}
	r.BareBase = answers[0].Memory
	r.Theirs = fmt.Sprintf("Python %s, PyTorch %s", answers[0].Python, answers[0].Torch)
	if answers[0].Parameters != r.Parameters {
		err := fmt.Errorf("PyTorch's model has %d parameters, ours %d", answers[0].Parameters, r.Parameters)
		return contender{}, errors.Join(err, g.close())
	}
	s := &side{Name: w.name, Processes: n, Threads: answers[0].Threads}
	return contender{side: s, close: g.close,
		turn: func(_ context.Context, count int) (turn, error) { return g.turn(count) }}, nil
}

// start starts n processes.
func start(ctx context.Context, python string, n, threads int) (*group, error) {
	dir, err := os.MkdirTemp("", "shoal-benchmesh-")
	if err != nil {
		return nil, err
	}
	g := &group{folder: dir}
	ctx, g.kill = context.WithCancel(ctx)
	for range n {
		p, err := torch.Start(ctx, python, "scripts/measure/mesh/torch_rank.py", threads)
		if err != nil {
			return nil, errors.Join(err, g.close())
		}
		g.processes = append(g.processes, p)
	}
	return g, nil
}

// ask queries all processes concurrently, because each waits for the others. If one fails, it kills them all.
func ask[A any](g *group, question func(rank int) any) ([]A, error) {
	answers, errs := make([]A, len(g.processes)), make([]error, len(g.processes))
	var all sync.WaitGroup
	for rank, p := range g.processes {
		all.Go(func() {
			if errs[rank] = p.Ask(question(rank), &answers[rank]); errs[rank] != nil {
				g.kill()
			}
		})
	}
	all.Wait()
	return answers, errors.Join(errs...)
}

func (g *group) turn(count int) (turn, error) {
	before, err := loopback()
	if err != nil {
		return turn{}, err
	}
	answers, err := ask[took](g, func(int) any { return steps{"steps", count} })
	if err != nil {
		return turn{}, err
	}
	after, err := loopback()
	t := turn{seconds: answers[0].Seconds / float64(count), bytes: float64(after-before) / float64(count*len(answers))}
	for _, a := range answers {
		t.cpu, t.memory = t.cpu+a.CPU/float64(count), max(t.memory, a.Memory)
	}
	return t, err
}

// close ends the processes concurrently, because each may wait for the others.
func (g *group) close() error {
	errs := make([]error, len(g.processes))
	var all sync.WaitGroup
	for i, p := range g.processes {
		all.Go(func() { errs[i] = p.Close() })
	}
	all.Wait()
	g.kill()
	return errors.Join(append(errs, os.RemoveAll(g.folder))...)
}
