package session

import (
	"slices"

	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/swarm"
)

// modelWriter returns a writer for the final parameters. It returns nil if this peer did not ask for the model and
// can't inherit it either (see heir).
func (s *session) modelWriter() (w *modeldir.Writer, err error) {
	if s.cfg.Out == "" && s.heir() != swarm.IsAHeir {
		return nil, nil
	}
	if w, err = modeldir.Create(s.cfg.Out, s.task); err != nil {
		return nil, err
	}
	w.Spare = s.cfg.SpareOut
	w.OnNotice = func(text string) { s.notice("%s", text) }
	return w, nil
}

// heir reports whether this peer is an heir: one that can keep the model if all peers that asked for it have left.
func (s *session) heir() swarm.Heir {
	if s.cfg.Out == "" && s.cfg.SpareOut != nil && s.task.Kept {
		return swarm.IsAHeir
	}
	return swarm.NoHeir
}

// keepsModel reports whether this peer keeps the model in the current view.
func (s *session) keepsModel() bool {
	v := s.view.Load()
	return slices.Contains(keepers(v.Members), v.Rank)
}

// tellHeir tells the user which peer will keep the model now that this peer has left.
func (s *session) tellHeir() {
	if s.cfg.Out == "" {
		return
	}
	rest := slices.Clone(s.view.Load().Members)
	rest = slices.DeleteFunc(rest, func(p swarm.Member) bool { return p.Peer == s.host.Self() })
	if heirs := keepers(rest); len(heirs) > 0 {
		s.notice("the trained model will be on the machine of peer %s", swarm.Short(rest[heirs[0]].Peer))
		return
	}
	s.notice("no remaining peer will keep the trained model: to get it, join again and %s", setting.NameOut)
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
