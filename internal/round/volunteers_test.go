package round

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal/internal/island"
	"shoal/internal/island/islandtest"
	"shoal/swarm"
)

// altered returns a well-formed result with a changed header or changed pieces.
func altered(res *island.Result, change func(h *island.Header, pieces [][]byte)) *island.Result {
	h, pieces := res.Header, make([][]byte, len(res.Pieces))
	h.Exponents, h.Losses = slices.Clone(h.Exponents), slices.Clone(h.Losses)
	for i := range pieces {
		pieces[i] = slices.Clone(res.Pieces[i])
	}
	change(&h, pieces)
	return island.NewResult(h, pieces)
}

func lie(change func(h *island.Header, pieces [][]byte)) func(*sim, *island.Result) *island.Result {
	return func(_ *sim, res *island.Result) *island.Result { return altered(res, change) }
}

// lies are the ways in which a result can be wrong. Each of the tiny model's pieces is one block.
var lies = map[string]func(*sim, *island.Result) *island.Result{
	"a flipped bit": lie(func(_ *island.Header, p [][]byte) { p[len(p)-1][5] ^= 1 }),
	"no change": lie(func(_ *island.Header, pieces [][]byte) {
		for _, p := range pieces {
			clear(p)
		}
	}),
	"huge numbers":    lie(func(_ *island.Header, p [][]byte) { p[0][0] = 40 }),
	"another mean":    lie(func(_ *island.Header, p [][]byte) { p[0][1]++ }),
	"a mean of NaN":   lie(func(_ *island.Header, p [][]byte) { copy(p[0][1:], []byte{0, 0, 0xc0, 0x7f}) }),
	"a loss of NaN":   lie(func(h *island.Header, _ [][]byte) { h.Losses[0] = math.NaN() }),
	"other exponents": lie(func(h *island.Header, _ [][]byte) { h.Exponents[0] = 100 }),
	"another island":  lie(func(h *island.Header, _ [][]byte) { h.Island ^= 1 }),
	"too many bytes":  lie(func(_ *island.Header, p [][]byte) { p[0] = append(p[0], 0) }),
	"the right hash with wrong bytes": func(m *sim, res *island.Result) *island.Result {
		wrong := altered(res, func(_ *island.Header, p [][]byte) { p[0][5] ^= 1 })
		wrong.Encoded = res.Encoded
		return wrong
	},
}

func outs(o Outcome) (peers []string) {
	for _, d := range o.Devices {
		if d.Out != "" {
			peers = append(peers, d.Peer)
		}
	}
	return peers
}

// lyingFrom makes a device lie once, in its first result from the given step on.
func lyingFrom(from int, how string) func(*actor) {
	return func(a *actor) {
		a.tamper = func(step int, res *island.Result) *island.Result {
			if step < from || a.lied {
				return res
			}
			return lies[how](a.sim, res)
		}
	}
}

func TestWrongVolunteer(t *testing.T) {
	ways := slices.Sorted(maps.Keys(lies))
	firstSeeds(t, max(*seeds, uint64(len(ways))), func(t *testing.T, seed uint64) { // every lie at least once
		sites := 1 + int(seed/10%3)
		simulate(t, setup{seed: seed, islands: 12, rounds: 4, volunteers: true, checked: 1, want: sites + 8}, func(m *sim) {
			hosts := m.addMany(sites, AsSite)
			differ := func(a *actor) { a.slow, a.via = 0.3+0.4*m.random.Float64(), hosts[m.random.IntN(sites)] }
			for range 7 {
				m.add(AsVolunteer, differ)
			}
			how, round := ways[seed%10], m.random.IntN(m.rounds)
			wrong := m.add(AsVolunteer, differ, slower(0.25), lyingFrom(round*inner, how))
			m.finish(wrong)
			if got := outs(m.last()); !wrong.lied || !slices.Equal(got, []string{wrong.name}) {
				t.Errorf("%s in round %d: %v are out; %s lied: %v", how, round+1, got, wrong.name, wrong.lied)
			}
			if why := m.errorOf(wrong); !strings.Contains(why, "shoal readmit") {
				t.Errorf("it was told: %s", why)
			}
		})
	})
}

func TestOutUntilReadmitted(t *testing.T) {
	simulate(t, setup{islands: 6, rounds: 8, volunteers: true, checked: 1, want: 5}, func(m *sim) {
		sites := m.addMany(2, AsSite)
		m.add(AsVolunteer, slower(0.5))
		m.add(AsVolunteer, slower(0.5))
		wrong := m.add(AsVolunteer, slower(0.25), lyingFrom(inner, "a flipped bit"))
		m.errorOf(wrong)
		m.untilRound(3)
		wrong.peer.Transport = link{m.net.Host(wrong.name), wrong}
		fetch := func() error {
			_, err := wrong.peer.Fetch(m.t.Context(), swarm.Contact{Peer: sites[1].name}, nil, func(int64, int64) {})
			return err
		}
		if _, refused := errors.AsType[*swarm.RefusedError](fetch()); !refused {
			t.Error("another site lets it in")
		}
		if err := errors.Join(sites[1].site.Readmit(m.t.Context(), wrong.name), fetch()); err != nil {
			t.Error(err)
		}
		m.finish(wrong)
	})
}

func TestVolunteersLeaveTheLogAlone(t *testing.T) {
	simulate(t, setup{islands: 6, rounds: 6, volunteers: true, checked: 1}, func(m *sim) {
		m.add(AsSite)
		m.addMany(3, AsVolunteer)
		m.untilRound(2)
		m.actors[1].kill()
		m.actors[2].freeze(time.Minute)
		m.add(AsVolunteer)
		m.finish()
		if entries := 1 + m.rounds + 2; m.view.Number != 0 || len(m.fences) != entries { // opening, evaluation and end
			t.Errorf("the log has changed to view %d and has %d entries, want no change and %d",
				m.view.Number, len(m.fences), entries)
		}
	})
}

func TestWhatVolunteersAreWorth(t *testing.T) {
	for _, c := range []struct {
		volunteers int
		checked    float64
		round      time.Duration // its length, in islands
	}{{1, 1, 5}, {3, 1, 3}, {4, 0, 1}, {4, 0.1, 2}} {
		s := setup{islands: 5, rounds: 6, volunteers: true, checked: c.checked, want: 1 + c.volunteers}
		simulate(t, s, func(m *sim) {
			m.add(AsSite)
			volunteers := m.addMany(c.volunteers, AsVolunteer)
			m.finish()
			if took := m.commits[4].Sub(m.commits[3]); took > c.round*islandTime+stepTime {
				t.Errorf("%+v: a round takes %v, and an island %v", c, took, islandTime)
			}
			if c.volunteers == 1 && volunteers[0].computed != 1 {
				t.Errorf("a lone volunteer computed %d islands, want only its trial", volunteers[0].computed)
			}
		})
	}
}

func TestVolunteerHasNoOtherRights(t *testing.T) {
	simulate(t, setup{islands: 8, rounds: 2, volunteers: true, checked: 1}, func(m *sim) {
		site := m.add(AsSite)
		m.wait(2*islandTime + stepTime)
		p := &Peer{Rules: m.rules, Transport: link{m.net.Host("stranger"), m.actors[0]}, RunID: "run", Secret: "guest",
			Offer: site.peer.Offer, Heard: site.peer.Heard}
		to := swarm.Contact{Peer: site.name}
		refused := func(what string, err error) {
			if _, ok := errors.AsType[*swarm.RefusedError](err); !ok {
				t.Errorf("%s: got %v, want a refusal", what, err)
			}
		}
		_, err := swarm.Start(m.t.Context(), swarm.Config{Transport: p.Transport, RunID: "run", Secret: "guest",
			Contact: &to, Offer: p.Offer, Judge: site.site.judge.Decide})
		refused("joining the log", err)
		for _, why := range []purpose{forBoard, forPieces} {
			_, err = p.ask(m.t.Context(), to, why, nil, nil)
			refused("a member's stream", err)
		}
		c, err := p.ask(m.t.Context(), to, forWork, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()

		chosen := task{Serial: 1, Start: m.starts[0].Hash, Island: 0}
		res, _ := m.rules.Compute(m.t.Context(), islandtest.Engine(m.t, m.islands, 2*inner-1), m.starts[0], 0, nil)
		w := &worker{Peer: p, site: &to}
		p.Log = site.peer.Log
		_ = c.send(activity{Start: chosen.Start})
		w.deliver(m.t.Context(), chosen, res)
		frame, _ := c.read(maxMessage)
		site.site.read(func() {
			for _, said := range site.site.round.claims {
				if said.By.Peer == "stranger" || bytes.Contains(frame, said.Hash[:]) {
					t.Errorf("a volunteer chose its own island, or was told a hash: %+v", said)
				}
			}
		})

		for _, change := range []func(){func() { p.Offer.Fingerprint = "other" }, func() { p.Secret = "" }} {
			change()
			_, err = p.ask(m.t.Context(), to, forWork, nil, nil)
			refused("other kernels, or no secret", err)
		}
	})
}

func TestCrowd(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a hundred devices")
	}
	simulate(t, setup{islands: 32, rounds: 3, volunteers: true, checked: 1, want: 102}, func(m *sim) {
		sites := m.addMany(2, AsSite)
		for range 100 {
			m.add(AsVolunteer, func(a *actor) { a.via = sites[1] })
		}
		m.finish()
		_, received := sites[0].peer.Traffic()
		rate, took := float64(received)/time.Since(m.began).Seconds(), m.commits[1].Sub(m.commits[0])
		if t.Logf("a round takes %v; the board receives %.0f bytes a second", took, rate); took > 3*islandTime {
			t.Error("want an island and its check, and little more")
		}
	})
}
