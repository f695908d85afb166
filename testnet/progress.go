package testnet

import (
	"slices"

	"shoal"
)

// order numbers a run's steps and evaluations in the order in which they happen. It is 0 for any other event.
func (e *stepEvent) order() int {
	switch e.Phase {
	case shoal.Training:
		return 2 * e.Step
	case shoal.Evaluated:
		return 2*e.Step + 1
	}
	return 0
}

// show passes one peer's progress to Config.Progress (see speaker), reporting each step and evaluation once. It buffers
// events from peers that are further ahead, so that nothing is missed if one of them becomes the speaker.
func (n *network) show(p *peerState, e *stepEvent) {
	if n.cfg.Progress == nil {
		return
	}
	p.ahead = slices.DeleteFunc(append(p.ahead, e), func(e *stepEvent) bool { return e.order() <= n.shown })
	if p != n.speaker() {
		return
	}
	for _, e := range p.ahead {
		if e.order() > n.shown { // false for steps that are repeated after a rollback
			n.shown = e.order()
			n.cfg.Progress(e.progress())
		}
	}
	if e.order() == 0 {
		n.cfg.Progress(e.progress())
	}
}
