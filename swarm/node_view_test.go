package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"shoal/swarm/wire"
)

// When any node is killed, even the leader, the others continue without it within a few ticks.
func TestNodeKilled(t *testing.T) {
	for _, victim := range cases(2, []int{0, 1, 2, 3, 4}) {
		t.Run(fmt.Sprint("node ", victim), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 5)
				all := c.start()
				c.train(all...)
				c.warmUp(all[victim])
				leader := c.leads() == victim
				c.kill(victim)
				killed := time.Now()
				others := slices.Concat(all[:victim], all[victim+1:])
				c.waitFor("a view without it", func() bool {
					return !slices.ContainsFunc(others, func(tr *trainee) bool { return tr.views() < 2 })
				})
				most := 3 * Tick
				if leader {
					most = 8 * Tick
				}
				for _, tr := range others {
					if took := tr.viewed[1].Sub(killed); took > most {
						t.Errorf("the next view began after %v, want at most %v (leader %v)", took, most, leader)
					}
					if _, v := tr.now(); len(v.Members) != 4 || v.Number != 2 {
						t.Errorf("view %+v", v)
					}
				}
				c.finish(others...)
				s := others[0].n.Status()
				if len(s.Faults) != 1 || s.Faults[0].Peer != peerName(victim) || s.Redundancy != 1 || s.Promise < 1 {
					t.Errorf("status %+v", s)
				}
				c.close()
				<-all[victim].done
			})
		})
	}
}

// Two die at the same instant, with two backups.
func TestNodeTwoKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		c.backups = 2
		all := c.start()
		c.train(all...)
		c.warmUp(all[0])
		c.kill(0, 3)
		others := []*trainee{all[1], all[2], all[4]}
		c.finish(others...)
		if s := others[0].n.Status(); len(s.Members) != 3 || s.Redundancy != 2 {
			t.Errorf("status %+v", s)
		}
		c.close()
		c.running.Wait()
	})
}

// Newcomers enter with the next Commit, abort no attempt, and end up owning part of the model.
func TestNodeJoinsAfterTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		all := c.start()
		c.train(all...)
		for i := 2; i < 5; i++ {
			begin := time.Now()
			n := c.add(i)
			tr, err := enter(t.Context(), n)
			if err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begin); took > 2*time.Second {
				t.Errorf("node %d was in a view after %v", i, took)
			}
			if tr.entry.Kind != EntryCommit || tr.view.Rank != i {
				t.Errorf("node %d began with %+v", i, tr.entry)
			}
			all = append(all, tr)
			c.train(tr)
		}
		c.running.Wait()
		c.same(all...)
		s := all[4].n.Status()
		for _, m := range s.Members {
			if m.Owns == 0 || m.FillsLeft != 0 {
				t.Errorf("in the end: %+v", m)
			}
		}
		for _, entry := range all[0].at[1:] {
			if !strings.Contains(entry, fmt.Sprintf(" %d ", EntryCommit)) && !strings.Contains(entry, "30 first") &&
				!strings.Contains(entry, "end") {
				t.Errorf("an attempt was aborted: %s", entry)
			}
		}
		c.close()
	})
}

// A leaving member, even the leader, hands over its ranges and is gone within seconds. No attempt is aborted.
func TestNodeLeaves(t *testing.T) {
	for _, n := range cases(1, []int{2, 3, 5}) {
		for who := range n {
			t.Run(fmt.Sprintf("%d of %d", who, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCluster(t, n)
					all := c.start()
					c.train(all...)
					c.warmUp(all[0])
					begin := time.Now()
					all[who].n.Leave("interrupted")
					<-all[who].n.Left()
					took := time.Since(begin)
					if err := all[who].n.Close(); err != nil {
						t.Error(err)
					}
					if all := time.Since(begin); all > 5*time.Second || took > 4*time.Second {
						t.Errorf("leaving took %v, with Close %v", took, all)
					}
					c.hosts[who].Close()
					<-all[who].done
					others := slices.Concat(all[:who], all[who+1:])
					c.finish(others...)
					for _, entry := range others[0].at[1:] {
						if strings.Contains(entry, fmt.Sprintf(" %d ", EntryView)) {
							t.Errorf("an attempt was aborted: %s", entry)
						}
					}
					if s := others[0].n.Status(); len(s.Members) != n-1 {
						t.Errorf("status %+v", s)
					}
					if all[who].err != nil {
						t.Error(all[who].err)
					}
					if _, err := all[who].n.Next(t.Context()); !errors.Is(err, ErrLeft) && !errors.Is(err, ErrClosed) {
						t.Errorf("Next of one who left: %v", err)
					}
					c.close()
				})
			})
		}
	}
}

// A member that was removed while it was stopped learns that when it wakes, and may join again.
func TestNodeStoppedAndGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.end = 300
		all := c.start()
		c.train(all...)
		c.warmUp(all[2])
		release := make(chan struct{})
		go all[2].n.call(func() { <-release })
		c.awaitRemoval(all[0])
		close(release)
		<-all[2].done // the log may end its training before Gone arrives
		<-all[2].n.Context().Done()
		var gone *StoppedError
		if err := all[2].n.Err(); !errors.As(err, &gone) || !gone.Gone {
			t.Errorf("it ended with %v", err)
		}
		if err := all[2].n.Close(); err != nil {
			t.Error(err)
		}
		again, err := enter(t.Context(), c.add(2))
		if err != nil {
			t.Fatal(err)
		}
		c.train(again)
		c.running.Wait()
		c.same(all[0], all[1], again)
		c.close()
	})
}

// When the quorum dies in a run of two or three, the survivor reports that it is stuck. It continues after Recover.
func TestNodeRecovers(t *testing.T) {
	for _, n := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, n)
			c.backups = 2
			c.start()
			stuck := make(chan string, 10)
			last := c.nodes[n-1]
			last.call(func() { last.cfg.OnStuck = func(why string) { stuck <- why } })
			all := make([]*trainee, n)
			for i, node := range c.nodes {
				all[i] = &trainee{n: node, pace: 50 * time.Millisecond}
				node.mu.Lock()
				all[i].take(Entry{Fence: node.fence, Kind: EntryView, View: node.view})
				node.mu.Unlock()
			}
			c.train(all...)
			c.warmUp(all[n-1])
			if err := last.Recover(t.Context()); err == nil || !strings.Contains(err.Error(), "isn't stuck") {
				t.Errorf("recovering a run that isn't stuck: %v", err)
			}
			c.kill([]int{0, 1, 2, 3}[:n-1]...)
			if why := <-stuck; why == "" || last.Status().Stuck != why {
				t.Errorf("stuck because of %q, status %q", why, last.Status().Stuck)
			}
			step, _ := all[n-1].now()
			if err := last.Recover(t.Context()); err != nil {
				t.Fatal(err)
			}
			<-all[n-1].done
			if all[n-1].err != nil || all[n-1].step <= step {
				t.Errorf("it went on from step %d to %d: %v", step, all[n-1].step, all[n-1].err)
			}
			if s := last.Status(); s.Generation != 1 || len(s.Members) != 1 || s.Stuck != "" {
				t.Errorf("status %+v", s)
			}
			c.close()
			c.running.Wait()
		})
	}
}

// Three of five members die. Both survivors call Recover at the same time and end up in one log.
func TestNodeTwoRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		c.backups = 4
		all := c.start()
		c.train(all...)
		c.warmUp(all[0])
		c.kill(0, 1, 2)
		a, b := c.nodes[3], c.nodes[4]
		c.waitFor("both are stuck", func() bool { return a.Status().Stuck != "" && b.Status().Stuck != "" })
		results := make(chan error, 2)
		go func() { results <- a.Recover(t.Context()) }()
		go func() { results <- b.Recover(t.Context()) }()
		one, two := <-results, <-results
		if (one == nil) == (two == nil) {
			t.Errorf("want exactly one recovery to succeed: %v, %v", one, two)
		}
		c.finish(all[3], all[4])
		for _, n := range []*Node{a, b} {
			if s := n.Status(); s.Generation != 1 || len(s.Members) != 2 {
				t.Errorf("status %+v", s)
			}
		}
		c.close()
		c.running.Wait()
	})
}

// A member that was unreachable during a recovery learns of its removal when it reconnects.
func TestNodeRecoveredWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.backups = 2
		c.end = 500
		all := c.start()
		c.train(all...)
		c.warmUp(all[0])
		c.net.Cut(peerName(1), peerName(2)) // first, or the two might agree on a log with one voter
		c.kill(0)
		a := c.nodes[1]
		c.waitFor("it is stuck", func() bool { return a.Status().Stuck != "" })
		if err := a.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.waitFor("it goes on", func() bool { return a.Status().Applied > c.nodes[2].Status().Applied+5 })
		c.net.Heal(peerName(1), peerName(2))
		<-all[2].done
		var gone *StoppedError
		if !errors.As(all[2].err, &gone) || !gone.Gone {
			t.Errorf("the other ended with %v, Err %v after %q in view %+v",
				all[2].err, all[2].n.Err(), all[2].at[max(0, len(all[2].at)-3):], all[2].view)
		}
		c.finish(all[1])
		c.close()
		c.running.Wait()
	})
}

// History skips a member whose answer is too long, and asks the next.
func TestNodeHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.addWith(0, func(cfg *Config) { cfg.History = func([]byte) []byte { return make([]byte, wire.MaxHistory+1) } })
		c.addWith(1, func(cfg *Config) { cfg.History = func(ask []byte) []byte { return append(ask, " upon a time"...) } })
		c.add(2)
		c.each(func(_ int, n *Node) error {
			_, err := n.View(t.Context())
			return err
		})
		if b, err := c.nodes[2].History(t.Context(), []byte("once")); err != nil || string(b) != "once upon a time" {
			t.Errorf("%q, %v", b, err)
		}
		if _, err := c.nodes[1].History(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "bytes") {
			t.Errorf("when no member can answer: %v", err)
		}
		c.close()
		if _, err := c.nodes[2].History(t.Context(), []byte("once")); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// 12 joins and deaths leave nothing behind in a node that stays.
func TestNodeFlat(t *testing.T) {
	if testing.Short() {
		t.Skip("looks for leaks over many rounds")
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.end = 100_000
		all := c.start()
		for _, tr := range all {
			tr.pace = 500 * time.Millisecond
		}
		c.train(all...)
		var running, streams int
		for i := 2; i < 14; i++ {
			tr, err := enter(t.Context(), c.add(i))
			if err != nil {
				t.Fatal(err)
			}
			c.train(tr)
			c.waitFor("it trains", func() bool { tr.mu.Lock(); defer tr.mu.Unlock(); return tr.commits > 3 })
			views := all[0].views()
			c.kill(i)
			c.waitFor("a view without it", func() bool { return all[0].views() > views })
			c.nodes[i].Close()
			<-tr.done
			<-time.After(5 * time.Second)
			if i == 4 {
				running, streams = goroutines(), c.net.Streams()
			}
		}
		if r, s := goroutines(), c.net.Streams(); r > running+4 || s > streams+2 {
			t.Errorf("%d goroutines and %d streams after 3 guests, %d and %d after 12", running, streams, r, s)
		}
		c.close()
		c.running.Wait()
	})
}

// The log keeps a late member's earlier cost as a negative value. The status shows just -1.
func TestStatusOfLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		for i := range c.want {
			c.addWith(i, func(cfg *Config) {
				cfg.Decide = func(run, prev []byte, work []int64, readies [][]byte) Decision {
					d := c.decide(run, prev, work, readies)
					d.Work = []int64{100, 100, 100}
					return d
				}
			})
		}
		all := make([]*trainee, c.want)
		c.each(func(i int, n *Node) (err error) {
			all[i], err = enter(t.Context(), n)
			return err
		})
		c.train(all[:2]...)
		ctx, stop := context.WithCancel(t.Context())
		c.running.Go(func() { _ = all[2].run(ctx, c.end) })
		status := func() int64 { return c.nodes[0].Status().Members[2].Work }
		c.waitFor("a commit", func() bool { return status() == 100 })
		stop()
		c.waitFor("it gets no work", func() bool { return status() < 0 })
		if got := status(); got != -1 {
			t.Errorf("the status says %d, want -1", got)
		}
		c.close()
		c.running.Wait()
	})
}
