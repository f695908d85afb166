package testnet

import (
	"fmt"
	"testing"

	"shoal"
)

// No step or evaluation is lost or repeated when a peer that was ahead takes over as the speaker.
func TestProgressHasNoGaps(t *testing.T) {
	shown := ""
	n := newNetwork(Config{Progress: func(p shoal.Progress) { shown += fmt.Sprintf("%s %d, ", p.Phase, p.Step) }}, "")
	first, second := &peerState{}, &peerState{}
	n.peers = []*peerState{first, second}
	n.show(second, &stepEvent{Phase: shoal.Training, Step: 1})
	n.show(first, &stepEvent{Phase: shoal.Training, Step: 1})
	n.show(second, &stepEvent{Phase: shoal.Evaluated, Step: 1})
	n.show(second, &stepEvent{Phase: shoal.Training, Step: 2})
	first.fate = killed
	n.show(second, &stepEvent{Phase: shoal.Evaluating, Step: 2})
	if want := "training 1, evaluated 1, training 2, evaluating 2, "; shown != want {
		t.Errorf("shown: %s\nwant: %s", shown, want)
	}
}
