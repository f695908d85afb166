package testnet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"shoal"
	"shoal/report"
	"shoal/runfile"
)

const (
	// SoakPeers is the initial number of peers in a soak. Later there are at least soakMinPeers working peers and at most
	// soakMaxPeers processes.
	SoakPeers    = 5
	soakMinPeers = 4
	soakMaxPeers = 7

	// MaxSoak is the maximum number of faults in a soak.
	MaxSoak = 100_000

	soakSteps = 50  // minimum steps per fault: enough to restore redundancy, with a margin
	soakTail  = 500 // extra steps, in case some faults take longer
	soakLooks = 12  // measurements before each fault; the smallest counts
	soakPace  = 40  // slowdown factor, so that those steps take seconds

	wholeWithin   = 2 * time.Minute  // for redundancy to be restored
	reachWithin   = 10 * time.Second // for a victim to reach its point
	recoverWithin = time.Minute      // for the survivors to commit a step
)

// Soak is a run with a long series of kills, stops and graceful leaves. Seed determines each fault's kind, victim and
// phase. New peers replace the lost ones, and each fault waits until redundancy is restored.
type Soak struct {
	Faults int
	Seed   uint64
}

// tiny returns a run whose model is so small that a step takes milliseconds.
func tiny(steps int) *shoal.RunFile {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth, r.Model.Heads = 16, 3, 2
	r.Data.Samples, r.Data.Eval = 150, 0
	r.Train.Steps, r.Train.Batch, r.Train.Microbatch, r.Train.Warmup = steps, 32, 4, min(3, steps)
	r.Train.Seed = 1
	r.Wire.Packing = "off"
	return &r
}

// RunFile returns a run with enough steps for all the faults. Each microbatch has one sample, so a peer's memory use
// hardly depends on how many microbatches it gets.
func (s *Soak) RunFile() *shoal.RunFile {
	r := tiny(max(1, s.Faults)*soakSteps + soakTail)
	r.Train.Batch, r.Train.Microbatch = 8, 1
	return r
}

// Run runs a testnet with the soak's faults. The report says whether the state hash matches an undisturbed run, and how
// memory, streams and goroutines grew.
func (s *Soak) Run(ctx context.Context, cfg Config) (*shoal.Report, error) {
	if s.Faults < 1 || s.Faults > MaxSoak {
		return nil, &shoal.ConfigError{Field: "soak",
			Err: fmt.Errorf("%d is not allowed here, use 1 to %d", s.Faults, MaxSoak)}
	}
	if cfg.Peers < soakMinPeers || cfg.Peers > soakMaxPeers {
		return nil, &shoal.ConfigError{Field: "peers",
			Err: fmt.Errorf("a soak needs %d to %d peers", soakMinPeers, soakMaxPeers)}
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.pace = soakPace
	t := &soaking{Soak: *s, rng: rand.New(rand.NewPCG(s.Seed, 0))}
	r, err := launch(ctx, cfg, t.drive)
	if r == nil {
		return nil, err
	}
	alone := Config{RunFile: cfg.RunFile, Peers: 1, Cores: cfg.Cores, Kernel: cfg.Kernel, Device: cfg.Device,
		Program: cfg.Program, Verbose: cfg.Verbose}
	one, undisturbed := Run(ctx, alone)
	if one == nil {
		return nil, errors.Join(err, fmt.Errorf("the reference run without faults: %w", undisturbed))
	}
	r.Soak = t.result(r, one.StateHash)
	if t.done < s.Faults {
		err = errors.Join(err, fmt.Errorf("testnet: only %d of %d faults happened before the run was over", t.done, s.Faults))
	}
	if !r.Soak.HashEqual {
		err = errors.Join(err,
			fmt.Errorf("testnet: the soak ended with state %s, a run without faults with %s", r.StateHash, one.StateHash))
	}
	return r, err
}

// soaking is the state of a running soak.
type soaking struct {
	Soak
	rng     *rand.Rand
	done    int
	witness *peerState // a peer that may be stopped but never exits, so leaks add up in it

	rss, streams, goroutines series // measured on the witness whenever the run has its initial size
}

func (t *soaking) drive(ctx context.Context, n *network) error {
	if err := n.begin(ctx); err != nil {
		return err
	}
	t.witness = n.peers[1]
	for t.done < t.Faults {
		if err := n.restored(ctx, t.done*soakSteps+1); err != nil {
			return fmt.Errorf("after %d faults: %w", t.done, err)
		}
		if n.over() {
			return nil
		}
		if err := t.measure(ctx, n); err != nil {
			return err
		}
		if err := t.fault(ctx, n); err != nil {
			return fmt.Errorf("after %d faults: %w", t.done, err)
		}
	}
	return n.pump(ctx, func() bool { return false })
}

// measure records the witness's resource use. To get comparable figures, it holds the witness between two steps and
// measures only when the run has its initial size.
func (t *soaking) measure(ctx context.Context, n *network) error {
	if len(n.alive()) != n.cfg.Peers {
		return nil
	}
	held, err := n.hold(ctx, t.witness)
	if err != nil || !held {
		return err
	}
	defer t.witness.say("go")
	var least Standing // take the minimum, since a brief spike is not a leak
	for i := range soakLooks {
		before := t.witness.seen
		t.witness.say("measure")
		if ok, err := n.pumpFor(ctx, reachWithin, func() bool { return t.witness.seen.After(before) }); !ok {
			return err
		}
		s := &t.witness.standing
		if i == 0 {
			least = *s
		}
		least.RSS = min(least.RSS, s.RSS)
		least.Streams = min(least.Streams, s.Streams)
		least.Goroutines = min(least.Goroutines, s.Goroutines)
	}
	x := float64(t.done)
	t.rss.add(x, float64(least.RSS))
	t.streams.add(x, float64(least.Streams))
	t.goroutines.add(x, float64(least.Goroutines))
	return nil
}

// fault injects one fault, waits until the survivors continue, and replaces the lost peers.
func (t *soaking) fault(ctx context.Context, n *network) error {
	_, err := n.strike(ctx, t.choose(n))
	if err != nil || n.over() {
		return err
	}
	t.done++
	want := n.cfg.Peers
	if t.rng.IntN(8) == 0 { // vary the number of peers now and then
		want = soakMinPeers + t.rng.IntN(soakMaxPeers-soakMinPeers)
	}
	for n.processes() < want {
		if err := n.joinNow(); err != nil {
			return err
		}
	}
	return nil
}

// choose picks the next fault. The witness is only ever stopped. If it is the leader, that lets another peer lead.
func (t *soaking) choose(n *network) Fault {
	alive := n.alive()
	f := Fault{Kind: Kill, Phase: Phases[t.rng.IntN(slices.Index(Phases, "fill"))], Step: n.step + 1 + t.rng.IntN(10)}
	switch k := t.rng.IntN(20); {
	case k < 7:
		f.Kind, f.For = Stop, time.Duration(200+t.rng.IntN(4000))*time.Millisecond
	case k < 10:
		f.Kind, f.Phase = Leave, ""
	}
	victim := alive[t.rng.IntN(len(alive))]
	leader := slices.IndexFunc(alive, func(p *peerState) bool { return p.id == p.standing.Leader })
	if leader >= 0 && t.rng.IntN(4) == 0 {
		victim = alive[leader]
	}
	if victim == t.witness && f.Kind != Stop {
		f.Kind, f.For, f.Phase = Stop, 4*time.Second, "forward"
	}
	f.Peer = victim.peer
	return f
}

// result summarizes the soak. undisturbed is the hash of a run without faults.
func (t *soaking) result(r *shoal.Report, undisturbed string) *report.Soak {
	s := &report.Soak{Faults: t.done, HashEqual: r.StateHash == undisturbed, RSSSlope: report.Number(t.rss.slope()),
		StreamsSlope: report.Number(t.streams.slope()), GoroutinesSlope: report.Number(t.goroutines.slope())}
	for _, f := range r.Faults {
		if f.Kind != Join && f.NextCommitMS > s.SlowestCommitMS { // skips NaN, which means the run ended first
			s.SlowestCommitMS = f.NextCommitMS
		}
	}
	return s
}
