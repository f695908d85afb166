package session

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"

	"shoal/internal/round"
	"shoal/internal/task"
	"shoal/peer"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
)

var errNoSites = fmt.Errorf("%w, or all its members have left", ErrEnded)

// work computes islands for the run's sites until the run ends. A worker is no member of the log, so it has nothing to
// hand over when ctx is cancelled.
func (r *islands) work(ctx context.Context) (*report.Report, error) {
	s := r.s
	s.worked = true
	if f := s.task.Fetched; f != nil {
		f.Persist(s.onDataMissing)
	}
	end, err := r.roundPeer().Work(ctx, r.workerConfig(ctx))
	if deserted(err) {
		return nil, errNoSites
	} else if err != nil {
		return nil, task.ExplainMemory(err)
	}
	rep := &report.Report{}
	if err := json.Unmarshal(end.Report, rep); err != nil {
		return nil, fmt.Errorf("the run is over, but its report can't be read: %w", err)
	}
	if last := r.told.Load(); last != nil { // it is from a moment before the end
		final := *last
		final.Previews, final.Contributors = rep.Previews.Clean(), append([]report.Contributor{}, rep.Contributors...)
		r.told.Store(&final)
	}
	if end.Paused {
		return rep, &PausedError{Step: rep.Steps, Steps: s.task.Run.Train.Steps}
	}
	return rep, nil
}

func (r *islands) workerConfig(ctx context.Context) round.WorkerConfig {
	s := r.s
	first := swarm.Contact{Peer: s.link.Peer, Addrs: s.link.Addrs}
	var progress *progress
	var site atomic.Pointer[swarm.Contact]
	var view uint64
	rests := r.newRestWatch()
	start := r.start
	r.start = nil // or its memory would never be freed
	return round.WorkerConfig{Computer: r.computer(), Start: start, OnFetch: r.fetchProgress(),
		Sites: func() []swarm.Contact {
			isFirst := func(c swarm.Contact) bool { return c.Peer == first.Peer }
			others := slices.DeleteFunc(slices.Clone(s.chunks.members()), isFirst)
			if last := site.Load(); last != nil && last.Peer == first.Peer { // it may be frozen
				return append(others, first)
			}
			return append([]swarm.Contact{first}, others...)
		},
		OnAttach: func(to swarm.Contact) {
			site.Store(&to)
			s.live.setDataWait("")
			s.notice("computing islands for peer %s, in rounds of %d steps; this device may leave at any moment",
				swarm.Short(to.Peer), r.rules.Inner)
		},
		OnLost: func(why error) {
			s.cfg.Log.Debug("the site is lost", "err", why)
			s.live.setDataWait("the run is out of reach, and this peer looks for one of its members")
			s.notice("peer %s no longer answers: looking for a member of the run ...", swarm.Short(site.Load().Peer))
		},
		OnStatus: func(b []byte) {
			told := &status.Status{}
			if json.Unmarshal(b, told) != nil || told.Islands == nil {
				return
			}
			told.Previews = told.Previews.Clean()
			if before := r.told.Swap(told); told.Stuck != cmp.Or(before, &status.Status{}).Stuck {
				s.onStuck(told.Stuck)
			}
			if told.View != view && s.findDaemons(ctx, *site.Load()) {
				view = told.View
				s.links.note(s)
			}
		},
		OnNews: func(n round.News) {
			r.devices.Store(int64(n.Devices))
			if progress == nil { // the round before this peer came
				progress = s.newProgress(r.rules.Hyper)
				progress.now.Samples = n.Samples
			} else if len(n.Losses) > 0 && len(n.Losses) <= n.Step {
				r.tellRound(progress, n.Step, n.Losses, n.Samples)
				rests()
			}
		}}
}

// restRounds is how many rounds a worker may go without finishing an island before its user is told why.
const restRounds = 3

// newRestWatch returns a function to call after each round.
func (r *islands) newRestWatch() func() {
	s := r.s
	var computed int64
	rounds, told := 0, false
	return func() {
		if rounds++; s.live.Computed() > computed {
			computed, rounds = s.live.Computed(), 0
		}
		if rounds < restRounds || told {
			return
		}
		told = true
		why := "the other devices finish them sooner"
		if checked, _ := s.task.Run.Trust.Checked(); checked == 1 && s.link.Role == peer.Volunteer {
			why += ", or no second volunteer is there to check them"
		}
		s.notice("this device gets no islands for now: %s", why)
	}
}
