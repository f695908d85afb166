package round

import (
	"bytes"
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"shoal/swarm"
	"shoal/swarm/member"
)

// tickEvery is the time between two looks at what doesn't announce itself: newcomers, a pause, and stalled devices.
const tickEvery = 200 * time.Millisecond

// connect starts this site's conversations with the board and the other sites of a view.
func (s *Site) connect(ctx context.Context, v *swarm.View) *group {
	g := newGroup(ctx)
	keep := func(with swarm.Member, talk func(context.Context, swarm.Member) error) {
		g.start(func(ctx context.Context) error {
			for err := talk(ctx, with); pause(ctx); err = talk(ctx, with) {
				s.Log.Debug("a stream to another site broke", "peer", with.Peer, "err", err)
			}
			return nil
		})
	}
	keep(v.Members[0], s.talkToBoard)
	for rank, m := range v.Members {
		if rank != v.Rank {
			keep(m, s.pull)
		}
	}
	return g
}

// talkToBoard sends reports and receives plans, until the stream breaks.
func (s *Site) talkToBoard(ctx context.Context, keeper swarm.Member) (err error) {
	var to *stream
	if keeper.Peer == s.self.Peer {
		near, far := net.Pipe()
		to = s.newStream(ctx, near, keeper.Peer)
		board := newGroup(ctx)
		defer board.stop()
		board.start(func(ctx context.Context) error { return s.serveBoard(ctx, s.newStream(ctx, far, keeper.Peer)) })
	} else if to, err = s.ask(ctx, contactOf(keeper), forBoard, nil, nil); err != nil {
		return err
	}
	defer to.close()
	return converse(ctx, to, &s.monitor, maxMessage, s.report, s.follow)
}

// serveBoard is the board's end of talkToBoard.
func (s *Site) serveBoard(ctx context.Context, from *stream) error {
	defer from.close()
	return converse(ctx, from, &s.monitor, maxMessage, func() plan { return s.posted }, func(r report) {
		s.board.reports[from.other] = r
		s.post()
	})
}

// post updates the plan, if this site keeps the board.
func (s *Site) post() {
	if s.view == nil || s.view.Rank != 0 || s.outcome == nil {
		return
	}
	var sites []string
	for _, m := range s.view.Members {
		sites = append(sites, m.Peer)
	}
	maps.DeleteFunc(s.board.reports, func(site string, _ report) bool { return !slices.Contains(sites, site) })
	step, now := s.outcome.Step, time.Now()
	s.board.begin(sites, s.outcome.Start, step, max(1, s.Rules.End(step)-step), now)
	s.posted = s.board.plan(sites, now)
}

func (s *Site) report() report {
	r := report{Start: s.start.Hash, Claims: s.round.claims, Call: s.call, Waited: s.waited,
		Devices: []presence{{s.self, s.device.activity}}}
	for _, peer := range slices.Sorted(maps.Keys(s.guests)) {
		r.Devices = append(r.Devices, s.guests[peer].presence)
	}
	for hash, res := range s.round.results {
		if res.Whole() {
			r.Holds = append(r.Holds, hash)
		}
	}
	slices.SortFunc(r.Holds, func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
	return r
}

// follow takes a new plan from the board.
func (s *Site) follow(p plan) {
	if p.Start == (Hash{}) || len(p.Islands) != s.Rules.Islands { // that site doesn't know yet that it keeps the board
		return
	}
	if len(p.Present) != len(s.plan.Present) || p.Waiting != s.plan.Waiting {
		s.cfg.OnDevices(len(p.Present), p.Waiting)
	}
	if p.Slow != nil && p.Slow.Peer == s.self.Peer && s.hasRoundsLeft() {
		s.cfg.OnSlowLine(*p.Slow)
	}
	s.plan = p
	for peer, g := range s.guests {
		if t, ok := p.Tasks[peer]; ok {
			g.given = t
		}
	}
	if p.Start == s.start.Hash {
		s.round.follow(p.Islands, s.Rules.Pieces())
	}
}

// hasRoundsLeft reports whether another round follows this one.
func (s *Site) hasRoundsLeft() bool { return s.Rules.End(s.start.Position.Step) < s.Rules.Hyper.Steps }

// orderFor returns a device's part of the plan.
func (s *Site) orderFor(peer string) order {
	o := order{End: s.end, Refused: whyOut(s.plan.Out, peer)}
	if s.outcome == nil {
		return o
	}
	o.News = News{Step: s.outcome.Step, Losses: s.outcome.Losses, Samples: s.outcome.Samples,
		Devices: len(s.plan.Present)}
	if why := whyOut(s.outcome.Devices, peer); why != "" {
		o.Refused = why
	}
	if !s.computes() {
		return o
	}
	if o.Start = s.start.Hash; s.plan.Start == o.Start {
		o.Task = s.plan.Tasks[peer]
		for i, c := range s.plan.Islands {
			if c.Done {
				o.Done |= 1 << i
			}
		}
	}
	return o
}

// ownOrder is the order for this site's own device.
func (s *Site) ownOrder() order {
	o := s.orderFor(s.self.Peer)
	if s.device.activity.Ended == s.first.Serial {
		s.first = task{}
	}
	if s.first.Start == o.Start && s.first.Serial != 0 {
		o.Task = s.first
	}
	return o
}

// tick calls for a Commit whenever something needs the log before the round ends.
func (s *Site) tick(ctx context.Context) error {
	for began := time.Now(); wait(ctx, tickEvery); {
		log := s.cfg.Node.Status()
		s.update(func() {
			if s.view == nil {
				return
			}
			news := len(s.posted.Out) > 0 || s.posted.Stop != "" || len(s.readmit) > 0
			joining := s.newcomers || len(log.Members) > len(s.view.Members)
			if news || joining || s.leaving || s.cfg.Pause.Err() != nil {
				s.call = s.fence
			}
			if s.cfg.WantFor > 0 && time.Since(began) > s.cfg.WantFor {
				s.board.want = 0
			}
			if s.plan.Waiting { // no step is due yet
				s.cfg.Node.Untimed()
			}
			s.board.sturdy = 0
			if log.Promise >= (member.VotersFor(len(log.Members))-1)/2 && !joining {
				s.board.sturdy = len(log.Members)
			}
			s.post()
		})
	}
	return nil
}
