package shoal

import (
	"slices"

	"shoal/swarm"
)

// output returns a writer for the final parameters, or nil if this peer neither wants the model nor is an heir.
func (m *member) output() (o *output, err error) {
	switch {
	case m.cfg.Out != "":
		if o, err = newOutput(m.cfg.Out, m.task.model); err != nil {
			return nil, err
		}
	case m.heir() == swarm.IsAHeir:
		o = &output{model: m.task.model}
	default:
		return nil, nil
	}
	o.spare = m.cfg.SpareOut
	return o, nil
}

// heir reports whether this peer keeps the model if all peers that asked for it have left.
func (m *member) heir() swarm.Heir {
	if m.cfg.Out == "" && m.cfg.SpareOut != nil && m.task.kept {
		return swarm.IsAHeir
	}
	return swarm.NoHeir
}

// keeps reports whether this peer keeps the model in the current view.
func (m *member) keeps() bool {
	v := m.view.Load()
	return slices.Contains(keepers(v.Members), v.Rank)
}

// bequeath tells the user which peer will keep the model now that this one has left.
func (m *member) bequeath() {
	if m.cfg.Out == "" {
		return
	}
	rest := slices.Clone(m.view.Load().Members)
	rest = slices.DeleteFunc(rest, func(p swarm.Member) bool { return p.Peer == m.host.Self() })
	if heirs := keepers(rest); len(heirs) > 0 {
		m.notice("the trained model will be on the machine of peer %s", swarm.Short(rest[heirs[0]].Peer))
		return
	}
	m.notice("nobody who is left will keep the trained model: to have it, join again and name a folder, as in --out ~/model")
}

// keepers returns the ranks that receive the final parameters: the members that asked for the model or, if none of them
// is left, the first heir. Every member computes the same list.
func keepers(members []swarm.Member) (ranks []int) {
	heir := -1
	for r, p := range members {
		switch {
		case p.Offer.Out:
			ranks = append(ranks, r)
		case p.Offer.Heir == swarm.IsAHeir && heir < 0:
			heir = r
		}
	}
	strangers := slices.ContainsFunc(members, func(p swarm.Member) bool { return p.Offer.Heir == swarm.NoIdea })
	if len(ranks) == 0 && heir >= 0 && !strangers {
		return []int{heir}
	}
	return ranks
}
