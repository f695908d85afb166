package member

import "shoal/internal/place"

// Leader returns the leader's id, or 0 if this member knows of none.
func (c *Core) Leader() uint64 {
	if c.rn == nil {
		return 0
	}
	return c.rn.BasicStatus().Lead
}

// Members lists all members in order of admission.
func (c *Core) Members() []Member { return c.st.Members }

// Voters lists the members that vote.
func (c *Core) Voters() []uint64 { return c.conf.GetVoters() }

// Run returns the run's description.
func (c *Core) Run() []byte { return c.st.Run }

// Fence returns the current attempt's fence.
func (c *Core) Fence() uint64 { return c.st.Fence }

// Applied returns the index of the last applied entry.
func (c *Core) Applied() uint64 { return c.log.applied }

// Generation returns the log's generation; see NextGeneration.
func (c *Core) Generation() uint64 { return c.st.Generation }

// View returns the current view. Its Number is 0 before the first view.
func (c *Core) View() View { return c.st.current(c.cfg.ID) }

// Ranges returns the ranges that the model is cut into. The result is read-only.
func (c *Core) Ranges() []place.Range { return c.st.ranges }

// Backups returns how many extra holders each range should have, or place.All.
func (c *Core) Backups() int { return c.st.Backups }

// Wanted returns the target placement, which fills work towards. The result is read-only.
func (c *Core) Wanted() place.Map { return c.st.want }

// Work returns the current attempt's Entry.Work. The result is read-only.
func (c *Core) Work() []int64 { return c.st.Work }

// Redundancy returns the number of deaths that every range survives.
func (c *Core) Redundancy() int {
	if !c.st.started() {
		return 0
	}
	return c.st.have.Redundancy(c.placePeers(c.st.ViewIDs))
}

// Promise returns how many simultaneous deaths the run survives, no matter who dies (docs/internals/protocol.md, rule
// 18).
func (c *Core) Promise() int {
	return min(c.Redundancy(), (len(c.conf.GetVoters())-1)/2)
}

// Faults returns the last removals of members, the newest last.
func (c *Core) Faults() []Fault {
	var list []Fault
	for _, f := range c.st.Faults {
		f.Ago = c.tick - c.faults[f.Index]
		list = append(list, f)
	}
	return list
}
