package member

import (
	"regexp"
	"strings"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/raft/v3/raftpb"
)

// TestRulesMatter turns off one rule of docs/internals/protocol.md at a time, and expects the simulation to find a
// violation.
func TestRulesMatter(t *testing.T) {
	for _, x := range []struct {
		name   string
		want   []string // one of these invariants must be violated
		from   uint64   // first seed to try; skips seeds known to find nothing
		change func(*setup)
	}{
		{"1 fence, with 2 off too", []string{"1", "2", "3", "5"}, 221,
			func(s *setup) { s.flaps, s.broken.noFence, s.broken.early = true, true, true }},
		{"2 own term first", []string{"12"}, 347, func(s *setup) { s.flaps, s.broken.early = true, true }},
		{"5 ready is repeated", []string{"12"}, 76, func(s *setup) { s.broken.readyOnce = true }},
		{"6 fillers are no holders", []string{"3", "4", "5"}, 0, func(s *setup) { s.broken.fillersOwn = true }},
		{"6 holders have their copies", []string{"5"}, 0, func(s *setup) { s.hasty = true }},
		{"8 the last holder stays", []string{"4"}, 0, func(s *setup) { s.broken.dropLast = true }},
		{"22 who restores can read", []string{"8"}, 0,
			func(s *setup) { s.saving(uint64(s.peers)); s.broken.allRestore = true }},
		{"22 a restore goes back", []string{"3", "4"}, 0,
			func(s *setup) { s.saving(uint64(s.peers)); s.broken.keepStep = true }},
		{"14 a gap is no silence", []string{"14"}, 447, func(s *setup) { s.broken.noResume, s.burst = true, true }},
		{"17 joins wait for a Commit", []string{"13"}, 0, func(s *setup) { s.broken.act = joinAtOnce }},
		{"52 a member saves by itself", []string{"15"}, 0, func(s *setup) { longRun(s); s.forgetful = true }},
		{"52 it waits for the last decision", []string{"15"}, 1095, func(s *setup) { longRun(s); s.impatient = true }},
		{"18 voters are proposed again", []string{"12"}, 0,
			func(s *setup) { s.broken.confOnce, s.broken.act = true, crowdOut() }},
	} {
		t.Run(x.name, func(t *testing.T) {
			const most = 3000
			for seed := x.from; seed < x.from+most; seed++ {
				cryptotest.SetGlobalRandom(t, seed)
				d := newSchedule(t, seed, x.change)
				run := d.run
				if d.setup.steps > 0 {
					run = d.evening
				}
				if fault := run(); violates(fault, x.want) {
					t.Logf("seed %d: %s", seed, fault)
					return
				}
			}
			t.Errorf("nothing was found in %d schedules", most)
		})
	}
}

// violates reports whether a fault is about one of the invariants.
func violates(fault string, invariants []string) bool {
	return regexp.MustCompile(`(member|moment) \d+: (` + strings.Join(invariants, "|") + `): `).MatchString(fault)
}

// Schedules still finish when a change of voters is dropped, because the leader proposes it again.
func TestCrowdedOutVoters(t *testing.T) {
	for seed := range seeds(20) {
		cryptotest.SetGlobalRandom(t, seed)
		if fault := newSchedule(t, seed, func(s *setup) { s.broken.act = crowdOut() }).run(); fault != "" {
			t.Errorf("seed %d: %s", seed, fault)
		}
	}
}

// joinAtOnce begins a view for members that have joined in the middle of an attempt.
func joinAtOnce(c *Core) bool {
	arrived := c.arrived()
	if !c.st.started() || c.busy() || len(arrived) == 0 {
		return false
	}
	p := c.planned(false)
	if !p.move(append(p.ids[:len(p.ids):len(p.ids)], arrived...)) {
		return false
	}
	p.reason = "joined"
	return c.proposeNext(p.record(recordView))
}

// crowdOut makes each leader propose one no-op configuration change ahead of a real one, which Raft then drops
// silently.
func crowdOut() func(*Core) bool {
	done := map[*Core]bool{}
	return func(c *Core) bool {
		if len(c.confChanges()) > 0 && !done[c] {
			done[c] = true
			same := &raftpb.ConfChangeSingle{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(c.cfg.ID)}
			if err := c.rn.ProposeConfChange(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{same}}); err != nil {
				panic(err)
			}
		}
		return false
	}
}
