package session

import (
	"slices"

	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/swarm"
)

// modelWriter returns a writer for the final parameters. It returns nil if this peer did not ask for the model and
// can't inherit it either (see heir).
func (s *session) modelWriter() (w *modeldir.Writer, err error) {
	if !onDisk || s.cfg.Out == "" && s.heir() != swarm.IsAHeir {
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

// successor returns the peer that keeps the model if the last view goes on without this peer.
func (p *stop) successor() (heir swarm.Member, ok bool) {
	rest := slices.Clone(p.s.inView())
	rest = slices.DeleteFunc(rest, func(m swarm.Member) bool { return m.Peer == p.s.host.Self() })
	if heirs := keepers(rest); len(heirs) > 0 {
		return rest[heirs[0]], true
	}
	return heir, false
}

// tellHeir tells the user which peer will keep the model now that this peer has left.
func (p *stop) tellHeir() {
	if p.s.cfg.Out == "" {
		return
	}
	if heir, ok := p.successor(); ok {
		p.s.notice("the trained model will be on the machine of peer %s", swarm.Short(heir.Peer))
		return
	}
	p.s.notice("no remaining peer will keep the trained model: to get it, join again and %s", setting.NameOut)
}

// heirNote returns the end of a message for a peer that wanted the model, and finds that all the others have exited.
func (p *stop) heirNote() string {
	if p.s.cfg.Out == "" || p.s.view.Load() == nil {
		return ""
	}
	heir, ok := p.successor()
	if !ok {
		return ""
	}
	where := swarm.Short(heir.Peer)
	if hosts := ownHosts(heir.Addrs); len(hosts) > 0 {
		where += " (" + text.Line(hosts[0]) + ")"
	}
	return "; if the others have finished the run, the trained model is on the machine of peer " + where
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
