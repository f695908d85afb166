package place

// chooseBackups gives every range the right number of backups, preferring ranks that already hold it.
func (d *dealer) chooseBackups(have Map) {
	c := d.newChooser(have)
	for i := range d.m.Owner {
		for len(d.m.Backups[i]) > d.backups {
			c.dropBackup(i)
		}
	}
	for i, owner := range d.m.Owner {
		if owner < 0 {
			continue
		}
		for len(d.m.Backups[i]) < d.backups {
			c.addBackup(i, len(d.m.Backups[i]) == d.backups-1 && !d.safe(i))
		}
		if d.backups > 0 && !d.safe(i) {
			c.dropBackup(i)
			c.addBackup(i, true)
		}
	}
}

// safe reports whether a daemon (a peer that is not a browser) holds range i. It is also true if there are no daemons.
func (d *dealer) safe(i int) bool { return !d.daemons || d.daemonsExcept(i, -1) > 0 }

// daemonsExcept counts the daemons that hold range i, ignoring one rank.
func (d *dealer) daemonsExcept(i, except int) int {
	n := 0
	if o := d.m.Owner[i]; o != except && !d.peers[o].Browser {
		n++
	}
	for _, b := range d.m.Backups[i] {
		if b != except && !d.peers[b].Browser {
			n++
		}
	}
	return n
}

// chooser keeps count of what each rank holds while backups are chosen.
type chooser struct {
	*dealer
	weight []int64
	held   []int64   // by rank: elements, as owner or backup
	share  []int64   // by rank: its fair share of elements to hold
	pair   [][]int64 // [a][b]: elements that a owns and b backs up
}

// newChooser starts with every remaining holder as a backup, including former owners.
func (d *dealer) newChooser(have Map) *chooser {
	c := &chooser{dealer: d, weight: d.weights(d.stays), held: d.loads(),
		share: d.shares(d.total*int64(d.backups+1), d.stays)}
	c.pair = make([][]int64, len(d.peers))
	for r := range c.pair {
		c.pair[r] = make([]int64, len(d.peers))
	}
	for i, owner := range d.m.Owner {
		if d.m.Backups[i] = nil; owner < 0 || len(have.Owner) == 0 {
			continue
		}
		for h := range have.Holders(i) {
			if d.stays[h] && h != owner {
				c.add(i, h)
			}
		}
	}
	return c
}

func (c *chooser) add(i, rank int) {
	c.m.add(i, rank)
	c.held[rank] += c.ranges[i].size()
	c.pair[c.m.Owner[i]][rank] += c.ranges[i].size()
}

// dropBackup removes the backup of range i that is furthest above its share. It keeps the last daemon.
func (c *chooser) dropBackup(i int) {
	worst := -1
	for _, b := range c.m.Backups[i] {
		if c.daemons && !c.peers[b].Browser && c.daemonsExcept(i, b) == 0 && len(c.m.Backups[i]) > 1 {
			continue
		}
		if worst < 0 || c.held[b]-c.share[b] >= c.held[worst]-c.share[worst] {
			worst = b
		}
	}
	c.m.drop(i, worst)
	c.held[worst] -= c.ranges[i].size()
	c.pair[c.m.Owner[i]][worst] -= c.ranges[i].size()
}

// addBackup gives range i one more backup. It picks the rank that backs up the least for this owner, relative to its
// weight, so that a dead peer's load is spread over all others. Ties go to the rank that holds the least.
func (c *chooser) addBackup(i int, daemon bool) {
	best, owner := -1, c.m.Owner[i]
	for n := range c.peers {
		r := (owner + 1 + n) % len(c.peers)
		if !c.stays[r] || c.m.Holds(i, r) || daemon && c.peers[r].Browser {
			continue
		}
		if best < 0 || c.fitter(owner, r, best) {
			best = r
		}
	}
	c.add(i, best)
}

func (c *chooser) fitter(owner, a, b int) bool {
	if d := perWeight(c.pair[owner][a], c.weight[a], c.pair[owner][b], c.weight[b]); d != 0 {
		return d < 0
	}
	return perWeight(c.held[a], c.weight[a], c.held[b], c.weight[b]) < 0
}

// evenBackups moves backups from ranks that hold more than their share to ranks that hold less.
func (d *dealer) evenBackups(have Map) {
	staying := 0
	for _, s := range d.stays {
		if s {
			staying++
		}
	}
	if d.backups == 0 || d.backups == staying-1 {
		return // nothing to choose
	}
	items, held := make([][]int, len(d.peers)), d.loads()
	for i, list := range d.m.Backups {
		for _, b := range list {
			items[b] = append(items[b], i)
			held[b] += d.ranges[i].size()
		}
	}
	e := evener{ranges: d.ranges, may: d.stays, load: held,
		share: d.shares(d.total*int64(d.backups+1), d.stays), items: items,
		fits: func(i, from, to int) bool {
			return !d.m.Holds(i, to) && (!d.peers[to].Browser || !d.daemons || d.daemonsExcept(i, from) > 0)
		},
		free: func(i, from, to int) bool {
			return len(have.Owner) > 0 && (have.Holds(i, to) || !have.Holds(i, from))
		},
		move: func(i, from, to int) { d.m.drop(i, from); d.m.add(i, to) }}
	e.run()
}
