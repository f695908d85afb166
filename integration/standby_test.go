package integration

import (
	"cmp"
	"context"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/testing/tier"
	"shoal/swarm"
)

// withSlowPeer returns three peers. The last one claims to need a minute per microbatch.
func withSlowPeer() []shoal.Config {
	slow := &liar{lie: whenComputing(lie{ready: func(f []any) bool { f[readyCost] = 60_000_000; return true }})}
	slow.told = func(time.Time) {}
	slow.on.Store(true)
	cfgs := peers(3, nil)
	cfgs[0].RunFile.Mesh.Standby = "auto"
	slow.install(&cfgs[2])
	return cfgs
}

func standingBy(r *shoal.Report) (n int) {
	for _, p := range r.Peers {
		if p.StandingBy && p.ParametersOwned+p.BackupBytes == 0 {
			n++
		}
	}
	return n
}

// A slow peer hands over its shards, and after that no step waits for it.
func TestStandsBy(t *testing.T) {
	cfgs, ahead := withSlowPeer(), make(chan struct{})
	var said notices
	cfgs[2].OnNotice = said.add
	cfgs[2].Progress = func(p shoal.Progress) {
		if p.Step == 20 {
			<-ahead
		}
	}
	cfgs[0].Progress = func(p shoal.Progress) {
		if p.Step == 29 {
			close(ahead)
		}
	}
	reports := runTogether(t, cfgs...)
	sameRun(t, reports[0], reports[2])
	if r := reports[0]; r.StateHash != golden(t) || standingBy(r) != 1 || said.count("this peer is standing by") != 1 {
		t.Errorf("state %s, views %+v; it said %q", r.StateHash, r.Views, said.lines)
	}
	var table strings.Builder
	if err := reports[0].Table(&table, 80); err != nil || !strings.Contains(table.String(), "standing by") {
		t.Errorf("%v:\n%s", err, &table)
	}
}

func TestNeverStandsBy(t *testing.T) {
	tier.NeedFull(t)
	cfgs := withSlowPeer()
	cfgs[0].RunFile.Mesh.Standby = "never"
	if r := runTogether(t, cfgs...)[0]; len(r.Views) != 1 || standingBy(r) != 0 {
		t.Errorf("views %+v", r.Views)
	}
}

// The leader, one of two holders, dies. The peer that stood by becomes a holder, and nothing is lost.
func TestStandbyStepsIn(t *testing.T) {
	cfgs := withSlowPeer()
	var stands atomic.Bool
	cfgs[2].OnNotice = func(text string) {
		stands.CompareAndSwap(false, strings.Contains(text, "this peer is standing by"))
	}
	cfgs[0].Progress = func(shoal.Progress) {
		if stands.Load() {
			runtime.Goexit()
		}
	}
	r := runTogether(t, cfgs...)[2]
	if r.StateHash != golden(t) || len(r.Peers) != 2 || r.Peers[0].BackupBytes == 0 || r.Peers[1].BackupBytes == 0 {
		t.Errorf("state %s, views %+v", r.StateHash, r.Views)
	}
}

// skipEntries returns a replacement for Node.Next. When its peer first stands by, it merges several entries into one,
// as a snapshot of the log does.
func skipEntries() func(*swarm.Node, context.Context) (swarm.Entry, error) {
	var once sync.Once
	return func(node *swarm.Node, ctx context.Context) (e swarm.Entry, err error) {
		if e, err = node.Next(ctx); err != nil || e.View == nil || !e.View.Standby {
			return e, err
		}
		once.Do(func() {
			view := e.View
			for commits := 0; commits < 3 && err == nil; { // other entries don't make it miss a step
				if e, err = node.Next(ctx); e.Kind == swarm.EntryCommit {
					commits++
				}
				view = cmp.Or(e.View, view)
			}
			e.Kind, e.View = swarm.EntryView, view
		})
		return e, err
	}
}

func TestStandbyMissesSteps(t *testing.T) {
	tier.NeedFull(t)
	cfgs, engines := withSlowPeer(), 0
	hooksOf(&cfgs[2]).Next = skipEntries()
	slowed := hooksOf(&cfgs[2]).WrapComm
	hooksOf(&cfgs[2]).WrapComm = func(c fsdp.TimedComm) fsdp.Comm {
		engines++
		return slowed(c)
	}
	reports := runTogether(t, cfgs...)
	if sameRun(t, reports[0], reports[2]); engines != 2 || reports[2].StateHash != golden(t) {
		t.Errorf("state %s after %d engines, views %+v", reports[2].StateHash, engines, reports[0].Views)
	}
}
