package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/mirror"
	"shoal/internal/place"
	"shoal/internal/resume"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/report"
	"shoal/swarm"
	"shoal/swarm/member"
)

// sourceWait is how long a peer that is known to be there may take to list its checkpoints.
const sourceWait = 30 * time.Second

var errStarterGone = errors.New("has gone before the run resumed")

// choose looks at the checkpoints that this peer and the given ones have between them, and does what package resume
// decides. earlier are the daemons of the earlier start. Only a run that is gathering its peers is told to wait.
func (k *checkpoints) choose(ctx context.Context, others, earlier []swarm.Contact) (wait bool, err error) {
	s := k.s
	all := s.copies.spread(k.life, others, sourceWait, k.readProgress())
	now := resume.Situation{Steps: all.Steps(), Own: k.listing(), Gathering: s.task.Gathering, Cluster: s.job != nil,
		Unattended: s.resumes && s.startIsCheckpoint()}
	for i, o := range all.Others {
		now.Present = append(now.Present, resume.Peer{ID: others[i].Peer, Silent: o.Silent,
			Sealed: slices.ContainsFunc(o.Listings, func(l checkpoint.Listing) bool { return l.Manifest != nil })})
	}
	for _, c := range earlier {
		now.Earlier = append(now.Earlier, c.Peer)
	}
	var opened *checkpoint.Checkpoint
	var newest error
	choice := resume.Choose(now, func(step int) resume.Condition {
		if opened, err = all.Open(ctx, step, ""); err == nil {
			return resume.Usable
		} else if ctx.Err() == nil {
			s.notice("the checkpoint of step %d can't be used: %v", step, err)
		}
		if newest = cmp.Or(newest, err); errors.Is(err, checkpoint.ErrParts) {
			return resume.Incomplete
		}
		return resume.Damaged
	})
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	switch choice.Action {
	case resume.GoOn:
		k.resumeFrom(opened)
		if err := k.setAside(func(e checkpoint.Entry) bool { return slices.Contains(choice.SetAside, e.Step) }); err != nil {
			return false, err
		}
		return false, s.job.checkSameJob()
	case resume.Afresh:
		s.notice("there is no checkpoint in %s: the run starts from scratch", k.folder())
		return false, nil
	case resume.Wait:
		s.notice("waiting for another peer of the earlier start, which has the missing files; if none is left, "+
			"%s to start afresh", checkpoint.HowToDiscard(k.folder()))
		return true, nil
	}
	if errors.Is(newest, checkpoint.ErrParts) && !now.Gathering {
		newest = fmt.Errorf("%w; %s", newest, setting.WaitForPeers)
	}
	return false, setting.Invalid("checkpoint",
		fmt.Errorf("no checkpoint in %s can be used; the newest failed because %w", k.folder(), newest))
}

func (k *checkpoints) resumeFrom(c *checkpoint.Checkpoint) {
	s := k.s
	k.resume, s.task.Resume = c, &task.ResumePoint{Position: c.Manifest.Position}
	s.task.FirstID = cmp.Or(c.Manifest.FirstID, c.Manifest.ID)
	if c.Spread() {
		s.notice("resuming from the checkpoint of step %d, with files that other peers have", c.Manifest.Step)
	} else {
		s.notice("resuming from the checkpoint of step %d in %s", c.Manifest.Step, k.folder())
	}
}

// overtake makes a peer that was about to join begin a start of its own, if it has a checkpoint that is ahead of the
// run. The members then move to that start, as they do to any that is ahead (docs/internals/protocol.md, rule 56).
func (k *checkpoints) overtake(ctx context.Context, start *entry) (err error) {
	s := k.s
	if start.Run != nil || s.job != nil {
		return nil
	}
	here := k.listing()
	if here.Ahead(s.runID, s.firstStep()+closeSteps) == 0 { // spares the question
		return nil
	}
	run := s.starts.ask(ctx, start.Contacts, s.starts.standing())[0]
	own := here.Ahead(s.runID, run.Step+closeSteps)
	if run.err != nil || run.Unsure || own == 0 {
		return nil
	}
	c, err := s.copies.spread(k.life, nil, 0, nil).Open(ctx, own, "")
	if err != nil {
		s.notice("the checkpoint of step %d can't be used: %v", own, err)
		return nil
	}
	s.notice("the run is at step %d, but this peer has saved step %d: the others will join it there", run.Step, own)
	k.resumeFrom(c)
	s.links.learn(run.Contact)
	s.starts.first.Store(int64(own))
	s.cfg.Peers, s.task.Start, start.Contacts = 2, s.task.NewRunID(), nil // alone, it might finish before they come
	start.Run, err = s.task.Describe(s.task.Resume)
	return err
}

// setAside renames the checkpoints in this peer's folder that bad accepts.
func (k *checkpoints) setAside(bad func(checkpoint.Entry) bool) error {
	entries := k.entries()
	for _, e := range entries {
		if !bad(e) {
			continue
		}
		// ErrNotExist means that another peer on this machine has already moved it.
		if err := checkpoint.SetAside(e); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return setting.Invalid("checkpoint", err)
		}
	}
	return nil
}

// gather waits for the other peers before the run resumes, and chooses among all their checkpoints. Meanwhile a log
// that never begins describes the run to them. gather returns the description of the run that does begin.
func (k *checkpoints) gather(ctx context.Context, start entry) (run []byte, err error) {
	s := k.s
	lobby, earlier := s.swarmConfig(), s.links.now().Daemons
	lobby.Run, lobby.Peers, lobby.Ranges = start.Run, member.MaxMembers, []place.Range{{Size: 1}}
	lobby.Judge = func(swarm.Attempt) swarm.Decision { return swarm.Decision{Wait: true} }
	node, err := swarm.Start(ctx, lobby)
	if err != nil {
		return nil, err
	}
	if err := s.entered(ctx, node); err != nil {
		node.Close()
		return nil, err
	}
	if here := k.listing(); len(here) > 0 {
		s.starts.first.Store(int64(here.Last()))
		k.tellWhatIsHere(here.Whole(), here.Last())
	}
	s.starts.gathering.Store(true)
	defer s.starts.gathering.Store(false)
	defer s.watchNetwork(node)()
	defer node.Close()
	for limit, late := s.job.limit(), false; ; {
		arrivals, changed := s.copies.server.Arrivals()
		known := s.links.now()
		arrivals = slices.DeleteFunc(arrivals, func(a mirror.Arrival) bool { return known.bans(a.Peer) })
		if have := 1 + len(arrivals); have < s.cfg.Peers && !late {
			if s.cfg.OnWait != nil {
				s.cfg.OnWait(have, s.cfg.Peers)
			}
		} else {
			var others []swarm.Contact
			for _, a := range arrivals {
				if a.Member {
					others = append(others, swarm.Contact{Peer: a.Peer, Addrs: a.Addrs})
				}
			}
			var wait bool
			if wait, err = k.choose(ctx, others, earlier); !wait {
				s.cfg.Peers = min(max(s.cfg.Peers, 1+len(others)), member.MaxMembers) // any of them may have files
				break
			}
		}
		select {
		case <-changed:
		case <-limit:
			late = true
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if s.task.Gathering = false; err != nil {
		return nil, err
	}
	s.starts.first.Store(int64(s.firstStep()))
	return s.task.Describe(s.task.Resume)
}

// tellWhatIsHere tells the user of a run that waits for its peers whether it could go on without them.
func (k *checkpoints) tellWhatIsHere(whole, last int) {
	switch s := k.s; {
	case s.job != nil, s.cfg.OnWait == nil: // nobody watches the wait
	case s.resumes: // it can't
	case whole > 0:
		s.notice("%s has all of step %d: to go on from it without the others, %s", k.folder(), whole, setting.OmitPeers)
	case last > 0:
		s.notice("%s has only a part of step %d, so this waits for peers that have the rest; if they have finished the "+
			"run, one of them has the model", k.folder(), last)
	}
}

// arrive is the counterpart of gather for a peer that joins. It returns when the run has chosen where it resumes.
func (k *checkpoints) arrive(ctx context.Context) error {
	s := k.s
	if !s.task.Gathering {
		return nil
	}
	s.notice("the run is about to resume: waiting for its other peers ...")
	starter := s.copies.client(ctx, swarm.Contact{Peer: s.link.Peer, Addrs: s.link.Addrs})
	defer starter.Close()
	run, err := starter.Arrive(s.host.Addrs())
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return fmt.Errorf("peer %s %w: %w", swarm.Short(s.link.Peer), errStarterGone, err)
	}
	s.task.Gathering = false
	if s.task.Resume, err = task.ResumeOf(run); err != nil {
		return err
	}
	return k.follow()
}

// resumed returns the checkpoint that the run resumes from, or nil if it starts from scratch. What this peer's folder
// lacks is read from the other members.
func (k *checkpoints) resumed(ctx context.Context) (c *checkpoint.Checkpoint, err error) {
	s := k.s
	if k.resume != nil || s.task.Resume == nil {
		return k.resume, nil
	}
	at := s.task.Resume.Position
	entries := k.entries()
	if i := checkpoint.Summarize(entries).Find(checkpoint.Name(at)); i >= 0 {
		k.resume, err = checkpoint.Open(entries[i])
	}
	if k.resume == nil {
		all := s.copies.spread(k.life, s.otherDaemons(), sourceWait, k.readProgress())
		k.resume, err = all.Open(ctx, at.Step, checkpoint.Name(at))
	}
	if err != nil {
		return nil, fmt.Errorf("the run resumes from the checkpoint of step %d: %w", at.Step, err)
	}
	return k.resume, nil
}

// readProgress returns a callback that shows how much of a checkpoint has come from other peers.
func (k *checkpoints) readProgress() func(bytes int) {
	told, total := time.Now(), int64(0)
	return func(bytes int) {
		if node := k.s.chunks.node.Load(); node != nil {
			node.Untimed()
		}
		if total += int64(bytes); time.Since(told) >= transferEvery {
			told = time.Now()
			k.s.notice("reading the checkpoint from other peers: %s so far", report.Bytes(total))
		}
	}
}

// followRollback notes the checkpoint that the run has rolled back to, if any. A peer that starts from that checkpoint
// sets newer ones aside, because the run will save those steps again.
func (k *checkpoints) followRollback(e swarm.Entry) error {
	if e.Restored == 0 {
		return nil
	}
	point, err := task.ResumeOf(e.Run)
	if err != nil {
		return err
	}
	if k.resume != nil {
		k.resume.Close()
	}
	k.resume, k.s.task.Resume = nil, point
	return k.setAside(func(newer checkpoint.Entry) bool {
		return e.Payload == nil && newer.Err == nil && newer.Step > point.Position.Step
	})
}

// firstStep returns the step at which this run starts or resumes.
func (s *session) firstStep() int {
	if s.task.Resume == nil {
		return 0
	}
	return s.task.Resume.Position.Step
}
