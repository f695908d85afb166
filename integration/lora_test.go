package integration

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"shoal"
	"shoal/internal/dataserve"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
	"shoal/swarm"
	"shoal/swarm/wire"
)

// adapting returns a LoRA run whose base has 6 MiB, nearly all in the position table, which costs no computing.
func adapting(t *testing.T) (run *shoal.RunFile, size int64) {
	size = 6 << 20
	shape := runfile.Model{Type: "gpt", Vocab: 320, Context: int(size) / 4 / 32, Dim: 32, Depth: 1, Heads: 2}
	run = tuning(t, tasktest.Parent(t, shape, task.BuildModel))
	run.LoRA = runfile.LoRA{Rank: 2, Alpha: 4, Targets: runfile.AllLinear, Base: "fp32"}
	return run, size
}

func TestBaseIsFetchedOnce(t *testing.T) {
	run, size := adapting(t)
	cfgs := peers(2, func(_ int, c *shoal.Config) { c.Cache = t.TempDir() })
	cfgs[0].RunFile = run
	first := runTogether(t, cfgs...)[1]
	if n := fetched(first); n[0] != 0 || n[1] < size || n[1] > size*11/10 {
		t.Errorf("the peers fetched %v bytes of a base of %d", n, size)
	}
	run.Train.Seed++ // another run, on the same base
	second := runTogether(t, cfgs...)[1]
	if n := fetched(second); n[1] != 0 {
		t.Errorf("in a second run, the peers fetched %v bytes", n)
	}
	for _, p := range second.Peers {
		if p.BaseBytes < size || p.BytesReceived > size/10 {
			t.Errorf("rank %d keeps %d bytes of the base, and received %d", p.Rank, p.BaseBytes, p.BytesReceived)
		}
	}
}

// beforeControl is a transport that calls a function before it opens a control stream.
type beforeControl struct {
	swarm.Transport
	call func()
}

func (b beforeControl) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	if protocol == wire.ControlProtocol {
		b.call()
	}
	return b.Transport.Open(ctx, peer, addrs, protocol)
}

// A peer that joins asks all daemons for the base, so the peer in its link need not send it.
func TestBaseComesFromWhoeverHasIt(t *testing.T) {
	tier.NeedFull(t)
	run, size := adapting(t)
	var first atomic.Value
	var cut atomic.Bool
	second := make(chan struct{})
	cfgs := peers(3, func(_ int, c *shoal.Config) { c.Cache = "none" })
	cfgs[0].RunFile, cfgs[0].OnSelf = run, func(id string) { first.Store(id) }
	cfgs[0].OnWait = func(have, _ int) {
		if have == 2 {
			close(second)
		}
	}
	cfgs[1].From = run.Model.From
	var requests atomic.Int32
	hooksOf(&cfgs[2]).WrapTransport = func(t swarm.Transport) swarm.Transport {
		return beforeControl{cutOff{t, &first, &cut}, func() {
			if requests.Add(1) == 2 { // the first asks for the run, and the second for its daemons
				<-second
				cut.Store(true)
			}
		}}
	}
	if n := fetched(runTogether(t, cfgs...)[2]); n[1] != 0 || n[2] < size || !cut.Load() {
		t.Errorf("the peers fetched %v bytes of a base of %d", n, size)
	}
}

// damaging is a transport that damages the base on its way from one peer.
type damaging struct {
	swarm.Transport
	from    *atomic.Value
	flipped *atomic.Int32
}

func (f damaging) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := f.Transport.Open(ctx, peer, addrs, protocol)
	if err == nil && protocol == dataserve.BaseProtocol && peer == f.from.Load() {
		conn = damagingStream{conn, f.flipped}
	}
	return conn, err
}

type damagingStream struct {
	net.Conn
	flipped *atomic.Int32
}

func (s damagingStream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n > 1000 { // only chunks are that long
		p[n/2] ^= 1
		s.flipped.Add(1)
	}
	return n, err
}

func TestWrongChunkOfTheBase(t *testing.T) {
	tier.NeedFull(t)
	run, _ := adapting(t)
	want := runTogether(t, shoal.Config{RunFile: run, Cores: 1})[0]
	var first atomic.Value
	var flipped, requests atomic.Int32
	second := make(chan struct{})
	cfgs := peers(3, func(_ int, c *shoal.Config) { c.Cache = t.TempDir() })
	cfgs[0].RunFile, cfgs[0].OnSelf = run, func(id string) { first.Store(id) }
	cfgs[0].OnWait = func(have, _ int) {
		if have == 2 {
			close(second)
		}
	}
	hooksOf(&cfgs[2]).WrapTransport = func(t swarm.Transport) swarm.Transport {
		return beforeControl{damaging{t, &first, &flipped}, func() {
			if requests.Add(1) == 2 { // so that it learns of a second peer with the base
				<-second
			}
		}}
	}
	if sameRun(t, want, runTogether(t, cfgs...)[2]); flipped.Load() == 0 {
		t.Error("no chunk was damaged")
	}
}

func TestBaseThatCannotBeCached(t *testing.T) {
	run, _ := adapting(t)
	var said notices
	runTogether(t, shoal.Config{RunFile: run, Cores: 1, Cache: filepath.Join(os.DevNull, "cache"), OnNotice: said.add})
	if said.count("the base can't be kept in") != 1 {
		t.Errorf("notices: %q", said.lines)
	}
}

func TestBaseThatDoesNotFit(t *testing.T) {
	tier.NeedFull(t)
	for _, form := range []string{"fp32", "nf4"} {
		shape := tasktest.TinyLlama
		shape.Dim, shape.Hidden, shape.Depth = 128, 1024, map[string]int{"fp32": 4, "nf4": 24}[form]
		run := tuning(t, tasktest.Parent(t, shape, task.BuildModel))
		run.LoRA = runfile.LoRA{Rank: 1, Alpha: 2, Targets: "q_proj", Base: form}
		want := runTogether(t, shoal.Config{RunFile: run, Cores: 1})[0]
		whole := want.Peers[0].BaseBytes
		var said notices
		got := runTogether(t, peers(2, func(i int, c *shoal.Config) {
			c.Memory, c.Cache, c.OnNotice = whole, t.TempDir(), said.add
			if i == 0 {
				c.RunFile = run
			}
		})...)[1]
		sameRun(t, want, got)
		if held := got.Peers[1].BaseBytes; held >= whole*3/4 || said.count("the rest is read from disk") != 2 {
			t.Errorf("%s: a peer keeps %d of %d bytes; notices: %q", form, held, whole, said.lines)
		}
	}
}

// A checkpoint has only the adapters, so a run needs its base to resume.
func TestResumeWithBase(t *testing.T) {
	run, _ := adapting(t)
	run.Train.Steps, run.Checkpoint.Every = 3, 2
	cfg := shoal.Config{RunFile: run, Cores: 1, Checkpoint: t.TempDir(), Resume: true, Listen: loopback}
	want := runTogether(t, cfg)[0]
	got := runTogether(t, cfg)[0]
	if sameRun(t, want, got); got.ResumedStep != 2 {
		t.Errorf("resumed from step %d", got.ResumedStep)
	}
	run.Model.From = ""
	if _, err := shoal.Run(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "model.from") {
		t.Errorf("without the base: %v", err)
	}
}
