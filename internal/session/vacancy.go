package session

import (
	"errors"
	"slices"

	"shoal/internal/place"
	"shoal/swarm"
)

// A pipeline often can't do without a peer: the others lack the memory, or its part of a checkpoint. The log then ends.
// But the peer that started the run resumes it at once, and all wait for the vacancy to be filled
// (docs/internals/protocol.md, rule 62).

// waitsForPeers reports whether this peer waits for missing peers and memory, instead of failing. A testnet and a
// cluster have nobody else to wait for.
func (s *session) waitsForPeers() bool {
	return s.task != nil && s.task.Pipelined() && s.cfg.SpareCheckpoint != nil && s.cfg.Links != "" && s.job == nil
}

// vacant reports whether err has ended the session because of a vacancy.
func (s *session) vacant(err error) bool {
	stopped, _ := errors.AsType[*swarm.StoppedError](err)
	return s.waitsForPeers() && stopped != nil && !stopped.Gone && !stopped.Banned && s.stop.stuck.Load()
}

// prepareResume notes how many peers the next start waits for, if there is to be one after err. It must be called
// before the node is closed.
func (s *session) prepareResume(err error) {
	if s.cfg.Joins() || !s.vacant(err) {
		return
	}
	if s.checkpoints.folder() == "" { // nothing is saved yet, but the folder keeps the run's link
		dir, err := s.cfg.SpareCheckpoint(s.checkpoints.firstID(), nil)
		if err != nil || s.checkpoints.moveTo(dir, true) != nil {
			return
		}
	}
	var left []place.Peer
	now := s.node.Status().Members
	for _, m := range s.view.Load().Members {
		if slices.ContainsFunc(now, func(o swarm.MemberStatus) bool { return o.ID == m.ID && !o.Lost }) {
			left = append(left, place.Peer{Weight: m.Offer.Weight, Speed: m.Offer.Speed,
				Browser: m.Offer.Kind != "daemon", Keep: true})
		}
	}
	s.resumeWith = len(left) + 1
	if len(left) == 0 || !s.startIsCheckpoint() || s.copies.known() != nil {
		return
	}
	if _, lack := s.task.Lacks(left, place.Start(s.task.Ranges(), left, s.task.Backups())); lack == "" {
		s.resumeWith--
	}
}

// startIsCheckpoint reports whether a run that has no checkpoint yet may begin again unasked. It then loses no more
// than it would by going back to one.
func (s *session) startIsCheckpoint() bool {
	return s.waitsForPeers() && (s.task.SaveEvery > 0 || s.task.Run.Checkpoint.Every > 0)
}

// betweenStarts reports whether err comes from a process that is there, but whose log has ended.
func betweenStarts(err error) bool {
	return errors.Is(err, swarm.ErrDone) || errors.Is(err, ErrEnded) || errors.Is(err, swarm.ErrNoRun)
}
