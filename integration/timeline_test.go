package integration

import (
	"math"
	"testing"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/testing/tier"
	"shoal/report"
)

// Each peer's row shows where its time went and what it did in one step. With fp32, work is dealt evenly, so the other
// peer has to wait for the slow one.
func TestTimesInReport(t *testing.T) {
	tier.NeedFull(t)
	ids := make([]string, 2)
	reports := runTogether(t, peers(2, func(i int, c *shoal.Config) {
		if i == 0 {
			c.RunFile.Precision.Reduce, c.Slow = "fp32", 30
		}
		c.OnSelf = func(id string) { ids[i] = id }
	})...)
	rows := map[string]*report.Peer{}
	for i := range reports[1].Peers {
		rows[reports[1].Peers[i].PeerID] = &reports[1].Peers[i]
	}
	for i, id := range ids {
		p := rows[id]
		if p == nil {
			t.Fatalf("no row of %s in %+v", id, rows)
		}
		if got, want := p.FirstMS+p.TimeMS.Sum(), 1000*reports[i].WallSeconds; p.Steps != 29 || math.Abs(got-want) > 0.01 {
			t.Errorf("peer %d: %d steps, %v ms in %+v and the first one, want 29 and %v ms", i, p.Steps, got, p.TimeMS, want)
		}
		kinds := map[string]int{}
		for _, s := range p.Timeline {
			kinds[s.Kind]++
		}
		if kinds[string(fsdp.TraceUpdate)] != 4 || kinds[string(fsdp.TraceCommit)] != 1 || reports[i].TimelineStep != 25 {
			t.Errorf("peer %d: step %d has the events %v", i, reports[i].TimelineStep, kinds)
		}
	}
	slow, waits := rows[ids[0]].TimeMS, rows[ids[1]].TimeMS
	if slow.Compute < 2*waits.Compute {
		t.Errorf("the slow peer computed for %v ms, the other one for %v ms", slow.Compute, waits.Compute)
	}
	if waits.Parameters+waits.Reduce < slow.Parameters+slow.Reduce+slow.Compute/4 {
		t.Errorf("the peer that waits spent %+v, the slow one %+v", waits, slow)
	}
}
