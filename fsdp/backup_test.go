package fsdp

import "testing"

// After a death, fills restore the backups. The last of three members therefore survives a second death and ends with
// the pinned hash. Audits are off, so only the contents of its backups decide the result.
func TestBackupsAreFilled(t *testing.T) {
	d := &scenario{setup: base(t), fillRanges: 1000}
	d.weights, d.backups = []int64{1, 1, 1}, 1
	d.at = func(d *scenario, member int, p Point) {
		if p.Phase == PhaseForward && (member == 0 && p.Step == 1 || member == 1 && p.Step == 4) {
			d.die(member)
		}
	}
	results := d.play(t)
	if len(results) != 1 || results[2] == nil {
		t.Fatalf("%d members finished, want only member 2", len(results))
	}
	if got := results[2].StateHash; got != goldenHash {
		t.Errorf("state hash %s, want %s", got, goldenHash)
	}
}
