package round

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/internal/island/islandtest"
	"shoal/swarm"
)

var seeds = flag.Uint64("seeds", 5, "random schedules for each simulation")

func eachSeed(t *testing.T, f func(t *testing.T, seed uint64)) { firstSeeds(t, *seeds, f) }

func firstSeeds(t *testing.T, n uint64, f func(t *testing.T, seed uint64)) {
	for seed := range n {
		if testing.Short() && seed > 1 {
			return
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f(t, seed)
		})
	}
}

// survives waits until the run can lose any one site.
func (m *sim) survives(a *actor) {
	m.t.Helper()
	for range 100 {
		var node *swarm.Node
		if m.read(func() { node = a.node }); node != nil && node.Status().Promise > 0 {
			return
		}
		m.wait(time.Second)
	}
	m.t.Fatalf("seed %d: the run never gets a third voter", m.seed)
}

func TestOneHashWhoeverTakesPart(t *testing.T) {
	for _, c := range [][3]int{{1, 0, 4}, {2, 0, 2}, {2, 1, 4}, {2, 0, 8}, {4, 0, 4}, {5, 2, 3}, {1, 3, 8}} {
		t.Run(fmt.Sprintf("%d sites, %d workers, %d islands", c[0], c[1], c[2]), func(t *testing.T) {
			simulate(t, setup{islands: c[2], rounds: 3, want: c[0] + c[1]}, func(m *sim) {
				m.addMany(c[0], AsSite)
				m.addMany(c[1], AsWorker)
				m.finish()
				if n := len(m.last().Devices); n < min(c[2], c[0]+c[1]) {
					t.Errorf("only %d devices computed islands", n)
				}
			})
		})
	}
}

var phases = []string{fsdp.PhaseForward, fsdp.PhaseUpdate, fsdp.PhaseReduce, fsdp.PhaseReady, fsdp.PhaseCommit}

func TestDeathInEachPhase(t *testing.T) {
	for _, phase := range phases {
		for victim := range 3 { // the first keeps the board and leads the log
			if testing.Short() && victim > 0 {
				break
			}
			t.Run(fmt.Sprint(phase, victim), func(t *testing.T) {
				t.Parallel()
				simulate(t, setup{islands: 4, rounds: 4, want: 4}, func(m *sim) {
					for i := range 3 {
						m.add(AsSite, func(a *actor) {
							if i == victim {
								a.at = once(inner, phase, a.kill)
							}
						})
					}
					m.add(AsWorker, func(a *actor) { a.via = m.actors[victim] })
					m.untilRound(2)
					m.add(AsSite)
					if m.finish(); !m.actors[victim].dead {
						t.Error("the site wasn't killed")
					}
				})
			})
		}
	}
}

func TestSchedules(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		simulate(t, setup{seed: seed, islands: 2 + int(seed%5), rounds: 12, volunteers: true, checked: 1}, func(m *sim) {
			speed := func(a *actor) { a.slow = 0.5 + 3*m.random.Float64() }
			sites, workers := m.addMany(3, AsSite), []*actor(nil)
			pick := func(list *[]*actor) *actor {
				i := m.random.IntN(len(*list))
				a := (*list)[i]
				*list = slices.Delete(*list, i, i+1)
				return a
			}
			var left []*actor
			for m.last().Step < (m.rounds-4)*inner {
				m.wait(time.Duration(m.random.Int64N(int64(islandTime))))
				switch event := m.random.IntN(7); {
				case event < 2 || len(workers) == 0:
					via := func(a *actor) { a.via = sites[m.random.IntN(len(sites))] }
					workers = append(workers, m.add([]Role{AsWorker, AsVolunteer}[event%2], speed, via))
				case event == 2:
					pick(&workers).kill()
				case event == 3:
					workers[0].freeze(time.Duration(m.random.Int64N(int64(2 * islandTime))))
				default:
					for _, a := range sites {
						m.survives(a)
					}
					if a := pick(&sites); event == 4 {
						a.kill()
					} else {
						left = append(left, a)
						a.leave()
					}
					m.wait(time.Second)
					sites = append(sites, m.add(AsSite, speed))
				}
			}
			m.finish(left...)
			if i := slices.IndexFunc(m.last().Devices, func(d Device) bool { return d.Out != "" }); i >= 0 {
				t.Errorf("%+v is out", m.last().Devices[i])
			}
		})
	})
}

// leave makes a site leave, and waits until it is out.
func (a *actor) leave() {
	var site *Site
	a.sim.until("a site", func() bool { site = a.site; return site != nil })
	site.Leave()
	site.cfg.Node.Leave("bye")
	select {
	case <-site.cfg.Node.Left():
	case <-time.After(stepTime):
		a.sim.t.Errorf("seed %d: %s had to wait for the end of the round", a.sim.seed, a.name)
	}
}

// A failing device costs the round one island's time, and the others' islands aren't begun again.
func TestOneIslandLate(t *testing.T) {
	faults := map[string]func(*actor){
		"none":   func(*actor) {},
		"killed": (*actor).kill,
		"frozen": func(a *actor) { a.freeze(time.Minute) },
		"slow":   func(a *actor) { a.sim.update(func() { a.slow = 10 }) },
	}
	for name, fault := range faults {
		for victim, what := range map[int]string{0: "board", 1: "site", 3: "worker"} {
			if testing.Short() && victim != 1 {
				continue
			}
			t.Run(name+" "+what, func(t *testing.T) {
				t.Parallel()
				simulate(t, setup{islands: 4, rounds: 8, want: 4}, func(m *sim) {
					m.addMany(3, AsSite)
					m.add(AsWorker, func(a *actor) { a.via = m.actors[2] })
					m.untilRound(1)
					m.wait(islandTime / 2)
					fault(m.actors[victim])
					m.finish()
					const exchange = 3 * time.Second
					want := 2*islandTime + exchange
					if name == "none" {
						want = islandTime + exchange
					}
					for i := 1; i < m.rounds; i++ {
						if took := m.commits[i].Sub(m.commits[i-1]); took > want {
							t.Errorf("round %d took %v, want at most %v", i+1, took, want)
						}
					}
					t.Logf("the round took %v; an island takes %v", m.commits[1].Sub(m.commits[0]), islandTime)
				})
			})
		}
	}
}

// The newcomer's view costs neither the finished islands nor the one that is under way.
func TestNewcomerHelpsInTheSameRound(t *testing.T) {
	simulate(t, setup{islands: 8, rounds: 2}, func(m *sim) {
		m.add(AsSite)
		m.wait(3*islandTime - 3*stepTime/2)
		late := m.add(AsSite)
		if !m.awaitFor(m.all.ctx, 2*stepTime, func() bool { return m.actors[0].computed == 3 }) {
			t.Error("the island that was under way has been interrupted")
		}
		if m.finish(); late.computed < 6 || m.begun[0] > 8+2 || m.commits[0].Sub(m.began) > 6*islandTime {
			t.Errorf("the newcomer computed %d islands; the first round began %d, and took %v",
				late.computed, m.begun[0], m.commits[0].Sub(m.began))
		}
		if first := m.actors[0]; first.computed+late.computed > 2*8+1 {
			t.Errorf("%d and %d islands were computed", first.computed, late.computed)
		}
	})
}

// A newcomer's start is old by the time that it is admitted. Then the only other site leaves.
func TestNewcomerCatchesUp(t *testing.T) {
	for _, rounds := range []time.Duration{1, keptUpdates + 2} {
		simulate(t, setup{islands: 2, rounds: 10}, func(m *sim) {
			first := m.add(AsSite)
			late := m.add(AsSite, func(a *actor) { a.dawdle = (2*rounds + 1) * islandTime })
			m.until("the newcomer", func() bool { return late.computed > 0 })
			first.leave()
			m.finish(first)
		})
	}
}

// The others finish the round before the newcomer has its start, so the plan doesn't change again.
func TestNewcomerIsTheLastToBegin(t *testing.T) {
	simulate(t, setup{islands: 2, rounds: 60}, func(m *sim) {
		m.add(AsSite, slower(0.005))
		m.add(AsSite, func(a *actor) { a.dawdle = time.Second })
		m.finish()
	})
}

// A newcomer can take over at once, and not only after its first round.
func TestNewcomerHoldsTheRunAtOnce(t *testing.T) {
	simulate(t, setup{islands: 4, rounds: 2, want: 3}, func(m *sim) {
		sites := m.addMany(3, AsSite)
		m.until("an island", func() bool { return m.begun[0] > 0 })
		sites[0].kill()
		m.finish()
	})
}

func TestTooSlowWorkerRests(t *testing.T) {
	simulate(t, setup{islands: 2, rounds: 9, want: 2}, func(m *sim) {
		m.add(AsSite)
		m.add(AsWorker, slower(5))
		m.finish()
		if n := m.begun[6*inner]; n != 2 {
			t.Errorf("%d islands were begun in one round, want only the site's 2", n)
		}
	})
}

func TestWhoComesBackFetchesOnlyTheUpdates(t *testing.T) {
	simulate(t, setup{seed: 1, islands: 2, rounds: 8}, func(m *sim) {
		m.add(AsSite)
		p := m.add(AsWorker, slower(1000)).peer
		asker := &Peer{Rules: p.Rules, Transport: link{m.net.Host("asker"), m.actors[0]}, RunID: p.RunID, Secret: p.Secret,
			Offer: p.Offer, Heard: p.Heard}
		m.untilRound(7)
		for behind := 1; behind <= keptUpdates+1; behind++ {
			whole := false
			got, err := asker.Fetch(m.t.Context(), swarm.Contact{Peer: "site0"}, m.starts[7-behind],
				func(int64, int64) { whole = true })
			if err != nil || !slices.Equal(got.Params, m.starts[7].Params) || whole != (behind > keptUpdates) {
				t.Errorf("%d rounds behind: %v; all parameters travelled: %v", behind, err, whole)
			}
		}
	})
}

func TestPauseDoesNotWaitForTheRound(t *testing.T) {
	simulate(t, setup{islands: 8, rounds: 3, want: 3}, func(m *sim) {
		sites := m.addMany(2, AsSite)
		m.add(AsWorker)
		m.untilRound(1)
		m.wait(stepTime)
		asked := time.Now()
		sites[1].pauseNow()
		m.until("the end", func() bool { return !slices.ContainsFunc(m.actors, func(a *actor) bool { return !a.ended }) })
		if o := m.last(); !o.Pausing || o.Step != inner || time.Since(asked) > 2*stepTime {
			t.Errorf("after %v the run ended with %+v", time.Since(asked), o)
		}
	})
}

// errorOf waits until a device has ended, and returns why.
func (m *sim) errorOf(a *actor) (text string) {
	m.t.Helper()
	m.until(a.name+" to end", func() bool { text = fmt.Sprint(a.err); return a.ended })
	return text
}

// claims makes all sites report their own result for the first island, as if they had finished it at the same moment.
func (m *sim) claims(sites []*actor, wrong *actor) {
	m.untilRound(1)
	m.wait(time.Second)
	start := m.starts[1]
	res, err := m.rules.Compute(m.t.Context(), islandtest.Engine(m.t, m.islands, m.rules.Hyper.Steps), start, 0, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, a := range sites {
		var site *Site
		m.update(func() { site, m.results[[2]int{inner, 0}] = a.site, res.Hash })
		own := res
		if a == wrong {
			own = lies["a flipped bit"](m, res)
		}
		site.deliverOwn(m.t.Context(), task{Start: start.Hash}, own)
	}
}

func TestMembersDisagree(t *testing.T) {
	t.Run("a third decides", func(t *testing.T) {
		simulate(t, setup{islands: 3, rounds: 3, want: 3}, func(m *sim) {
			sites := m.addMany(3, AsSite)
			m.claims(sites[1:], sites[1])
			m.finish(sites[1])
			if why := m.errorOf(sites[1]); !strings.Contains(why, "another result than two other devices") {
				t.Errorf("the wrong site ended with %s", why)
			}
		})
	})
	t.Run("there is no third", func(t *testing.T) {
		simulate(t, setup{islands: 2, rounds: 3, want: 2}, func(m *sim) {
			sites := m.addMany(2, AsSite)
			m.claims(sites, sites[1])
			why := m.errorOf(sites[0])
			if !strings.Contains(why, "site0") || !strings.Contains(why, "site1") || m.last().Step != inner {
				t.Errorf("the run ended at step %d with %s", m.last().Step, why)
			}
		})
	})
}

func TestSiteWithBadMemoryIsOut(t *testing.T) {
	for _, joining := range []bool{true, false} {
		simulate(t, setup{islands: 3, rounds: 3, want: 3}, func(m *sim) {
			wrong := m.add(AsSite, func(a *actor) { // it also leads, and keeps the board
				flip := once(inner, fsdp.PhaseReduce, func() { a.site.Start().Params[0]++ })
				a.at = func(p fsdp.Point) {
					if m.joins(a) == joining {
						flip(p)
					}
				}
			})
			m.addMany(2, AsSite)
			m.finish(wrong)
			if why := m.errorOf(wrong); !strings.Contains(why, " memory") {
				t.Errorf("the site ended with %s", why)
			}
		})
	}
}

// joins reports whether all islands are done for a site.
func (m *sim) joins(a *actor) (done bool) {
	var site *Site
	m.read(func() { site = a.site })
	site.read(func() { done = site.round.chosen != nil })
	return done
}

func TestDamagedStartIsFetchedAgain(t *testing.T) {
	for damaged, want := range map[int]string{1: "delivered", 2: "test its memory"} {
		engine := islandtest.Engine(t, 2, inner)
		rules, fetched := islandtest.Rules(engine, 2, inner), 0
		good, _ := rules.First(nil)
		ctx, cancel := context.WithCancelCause(t.Context())
		d := &device{run: rules, m: &monitor{}, turn: make(chan struct{}, 1),
			Computer: Computer{Engine: engine, OnIsland: func(context.Context, int, int) {}, OnResult: func(int64) {}},
			deliver:  func(context.Context, task, *island.Result) { cancel(errors.New("delivered")) }}
		d.order = func() order {
			return order{Start: good.Hash, Task: task{Serial: d.activity.Ended + 1, Start: good.Hash}}
		}
		d.refresh = func(context.Context, *island.Start) (*island.Start, error) {
			start, err := rules.First(nil)
			if fetched++; fetched <= damaged {
				start.Params[0]++
			}
			return start, err
		}
		if err := d.work(ctx); !strings.Contains(err.Error(), want) || fetched != 2 {
			t.Errorf("%d damaged starts: got %v after %d fetches", damaged, err, fetched)
		}
		cancel(nil)
	}
}

func TestCommitWaitsForEverySite(t *testing.T) {
	rules := islandtest.Rules(islandtest.Engine(t, 2, 2*inner), 2, inner)
	done := ready{Round: &ending{Results: []Hash{right, right}, Losses: make([]float64, inner)}}
	other := ready{Round: &ending{Results: []Hash{right, wrong}}}
	for want, list := range map[int][][]ready{0: {{done, {}}, {{}, done}, {done, other}}, inner: {{done, done}}} {
		for _, sites := range list {
			o := &Outcome{}
			if _, failed := (Judge{Rules: rules}).commit(o, sites); failed || o.Step != want {
				t.Errorf("%+v: the run is at step %d, want %d", sites, o.Step, want)
			}
		}
	}
}

func TestNotFiniteEndsTheRunAtACommit(t *testing.T) {
	rules := islandtest.Rules(islandtest.Engine(t, 2, 2*inner), 2, inner)
	sites := []ready{{Round: &ending{Bad: fsdp.MaxBadSteps, Losses: make([]float64, inner)}}}
	d, failed := Judge{Rules: rules}.commit(&Outcome{}, sites)
	if !failed || !strings.Contains(string(d.Payload), fsdp.ErrNotFinite.Error()) {
		t.Errorf("got %+v", d)
	}
}

func TestWorkerNoticesThatTheRunIsGone(t *testing.T) {
	simulate(t, setup{islands: 2, rounds: 4}, func(m *sim) {
		site, worker := m.add(AsSite), m.add(AsWorker)
		m.untilRound(1)
		site.kill()
		killed := time.Now()
		if m.errorOf(worker); !errors.Is(worker.err, swarm.ErrRefused) || time.Since(killed) > 2*gonePatience {
			t.Errorf("after %v: %v", time.Since(killed), worker.err)
		}
	})
}

// A site that is only silent may be asleep, so its worker waits, and goes on when it wakes.
func TestWorkerWaitsForASleepingSite(t *testing.T) {
	simulate(t, setup{islands: 2, rounds: 8}, func(m *sim) {
		site, _ := m.add(AsSite), m.add(AsWorker)
		m.untilRound(1)
		site.freeze(5 * time.Minute)
		m.finish()
	})
}
