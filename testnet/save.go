package testnet

import (
	"context"
	"errors"

	"shoal"
)

// pause tells all peers to save a checkpoint and waits for them. why is the error that interrupted the run.
func (n *network) pause(why error) (*shoal.Report, error) {
	dir, err := n.cfg.PauseFolder()
	if err != nil {
		return nil, errors.Join(why, err)
	}
	n.injections = nil
	for _, p := range n.peers {
		switch p.fate {
		case stopped: // the others continue without it
			p.fate = killed
			p.kill()
		case running:
			for _, word := range []string{"clear", "go", "save " + dir} {
				p.say(word)
			}
		}
	}
	if err := n.pump(context.Background(), func() bool { return false }); err != nil {
		return nil, errors.Join(why, err)
	}
	r, err := n.agreed()
	if err != nil {
		return nil, errors.Join(why, err)
	}
	for _, p := range n.peers {
		if e := p.paused; e != nil && (e.Step == 0 || e.Dir != "" || e.Err != "") { // skip peers that left saving to others
			paused := &shoal.PausedError{Step: e.Step, Steps: e.Steps, Dir: e.Dir}
			if e.Err != "" {
				paused.Err = errors.New(e.Err)
			}
			return r, paused
		}
	}
	return r, nil // the run finished before it could pause
}
