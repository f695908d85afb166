package round

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"
)

// board turns the sites' reports into a plan. It has no goroutine, clock or I/O.
type board struct {
	islands int
	checked float64 // the share of volunteers' islands that is computed again
	secret  string  // keeps volunteers from predicting which ones
	want    int     // devices that must be there before the first island begins; 0 once they were
	sturdy  int     // the number of sites, once the log survives as many deaths as it can with them

	reports map[string]report // by site
	devices map[string]*seat  // by peer
	serial  uint64

	start   Hash
	steps   int
	entries []*entry // by island

	logged    []Device          // from the last Commit
	convicted map[string]Device // devices that are out, but not yet in the log
	proven    map[string]bool   // volunteers that have passed their trial; false after a doubtful result

	watched    Hash     // the start at which the lines were last judged
	slow       SlowLine // what was found then
	slowRounds int      // how often in a row
}

// seat is what the board knows about a device.
type seat struct {
	identity
	activity
	task     task      // what it has begun or was told to begin
	trial    *entry    // the island of its trial, which may be from an earlier round
	advanced time.Time // when it was last seen to make progress
	idle     int       // rounds since its last task
}

// entry is one island of a round.
type entry struct {
	island   int
	step     int
	drawn    bool // a volunteer's result needs a second one
	claims   []claim
	disputed time.Time // when two claims first differed

	verdict
	holder string
	done   bool
}

// maxProven bounds the memory that strangers can take up by changing their identity.
const maxProven = 1 << 14

// firstTask is what a site begins a round with. It knows that without asking the board, which saves a round trip.
func firstTask(start Hash, step, rank int) task {
	return task{Serial: 1<<63 | uint64(step), Start: start, Island: rank}
}

// begin moves on to the round that begins at step. sites are the peers of the view.
func (b *board) begin(sites []string, start Hash, step, steps int, now time.Time) {
	if start == b.start {
		return
	}
	b.start, b.steps, b.entries = start, steps, nil
	for i := range b.islands {
		draw := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", b.secret, start, i))
		chance := float64(binary.BigEndian.Uint32(draw[:])) / (1 << 32)
		b.entries = append(b.entries, &entry{island: i, step: step, drawn: chance < b.checked})
	}
	for _, d := range b.devices {
		d.idle++
		if rank := slices.Index(sites, d.Peer); rank >= 0 && rank < b.islands {
			d.task, d.advanced = firstTask(start, step, rank), now
		}
	}
	if len(b.proven) > maxProven {
		clear(b.proven)
	}
}

// record takes note of the log's list of devices.
func (b *board) record(logged []Device) {
	b.logged = logged
	for _, d := range logged {
		if d.Out != "" {
			delete(b.convicted, d.Peer)
		} else if _, known := b.proven[d.Peer]; !known && d.Islands > 0 {
			b.proven[d.Peer] = true
		}
	}
}

func (b *board) isOut(peer string) bool {
	_, convicted := b.convicted[peer]
	return convicted || whyOut(b.logged, peer) != ""
}

// plan decides what is to happen next. sites are the peers of the view.
func (b *board) plan(sites []string, now time.Time) plan {
	p := plan{Start: b.start, Tasks: map[string]task{}}
	holders := map[Hash]string{}
	for _, site := range slices.Backward(sites) {
		r := b.reports[site]
		if p.Call = max(p.Call, r.Call); r.Start != b.start {
			continue
		}
		for _, c := range r.Claims {
			b.add(c)
		}
		for _, h := range r.Holds {
			wrote := slices.ContainsFunc(r.Claims, func(c claim) bool { return c.By.Peer == site && c.Hash == h })
			if holders[h] == "" || wrote {
				holders[h] = site // preferably its author, which spreads the uploads
			}
		}
	}
	b.observe(sites, now)
	if b.watchLines(sites); b.slowRounds >= lineRounds && b.slow.Peer != "" {
		p.Slow = new(b.slow)
	}
	for _, e := range b.entries {
		b.judge(e, now)
		e.holder = holders[e.hash]
		e.done = e.settled && e.holder != "" && !b.awaitsThird(e, now)
		c := choice{Done: e.done, Pair: e.drawn || !e.disputed.IsZero()}
		if e.settled && e.holder != "" {
			c.Hash, c.Holder = e.hash, e.holder
			c.Claims = slices.DeleteFunc(slices.Clone(e.claims), func(c claim) bool { return c.Trial })
		}
		p.Islands, p.Stop = append(p.Islands, c), cmp.Or(p.Stop, b.deadlock(e))
	}
	if b.want <= 1 || len(b.devices) >= b.want && b.sturdy == len(sites) {
		b.want = 0
		b.assign(now)
	}
	for _, peer := range slices.Sorted(maps.Keys(b.devices)) {
		d := b.devices[peer]
		if p.Present = append(p.Present, d.identity); d.task.Serial != 0 {
			p.Tasks[peer] = d.task
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(b.convicted)) {
		p.Out = append(p.Out, b.convicted[peer])
	}
	p.Waiting = b.want > 0
	return p
}

// add records a claim for the current round. A device has only one claim for each island.
func (b *board) add(c claim) {
	if c.Island < 0 || c.Island >= len(b.entries) {
		return
	}
	if e := b.entries[c.Island]; !e.claimedBy(c.By.Peer) {
		e.claims = append(e.claims, c)
	}
}

func (e *entry) claimedBy(peer string) bool {
	return slices.ContainsFunc(e.claims, func(c claim) bool { return c.By.Peer == peer })
}

// observe updates the seats from the reports, and drops the devices that are gone.
func (b *board) observe(sites []string, now time.Time) {
	before := b.devices
	b.devices = map[string]*seat{}
	for _, site := range sites {
		for _, p := range b.reports[site].Devices {
			if b.isOut(p.Who.Peer) {
				continue
			}
			d := cmp.Or(before[p.Who.Peer], &seat{})
			if p.Activity.Task != d.Task || p.Activity.Steps > d.Steps {
				d.advanced = now
			}
			d.identity, d.activity = p.Who, p.Activity
			b.devices[d.Peer] = d
			b.follow(d, now)
		}
	}
}

// follow notes that a device has begun or ended a task. It keeps what it has begun, even if another board assigned it.
func (b *board) follow(d *seat, now time.Time) {
	t := d.task
	switch {
	case d.Role == AsSite && d.Start != b.start: // it is about to apply the Commit
	case d.Task.Serial != 0:
		d.task, d.idle = d.Task, 0
	case t.Serial == 0:
	case d.Ended == t.Serial:
		if t.Trial && d.trial != nil && d.activity.Trial != (Hash{}) {
			d.trial.claims = append(d.trial.claims, claim{d.trial.island, d.activity.Trial, d.identity, true})
			b.judge(d.trial, now)
		}
		d.task, d.trial, d.idle = task{}, nil, 0
	case d.Start != t.Start || !t.Trial && (t.Start != b.start || b.entries[t.Island].done): // too late to begin
		d.task, d.trial = task{}, nil
	}
}
