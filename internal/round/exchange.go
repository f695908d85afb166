package round

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/swarm"
)

// progress is what a site has of the current round. It outlives attempts and views.
type progress struct {
	claims  []claim
	results map[Hash]*island.Result // some may lack pieces

	// The following are set once all islands are done.
	chosen  []Hash
	credits []Device
	update  [][]byte // made from chosen; nil for a piece that isn't here yet
	next    *island.Start
	ending  *ending
	done    time.Time
	waited  map[string]time.Duration // see report
}

// keep stores a result, unless a whole one with its hash is here already.
func (p *progress) keep(res *island.Result) *island.Result {
	if p.results == nil {
		p.results = map[Hash]*island.Result{}
	}
	if old := p.results[res.Hash]; old == nil || res.Whole() && !old.Whole() {
		p.results[res.Hash] = res
	}
	return p.results[res.Hash]
}

func (p *progress) note(c claim) {
	if !slices.Contains(p.claims, c) {
		p.claims = append(p.claims, c)
	}
}

// follow takes the board's choices. It keeps their claims, so that the next board needn't have the islands checked
// again. If the choices change, it drops the update that was made from the old ones.
func (p *progress) follow(choices []choice, pieces int) {
	var chosen []Hash
	for _, c := range choices {
		for _, claim := range c.Claims {
			p.note(claim)
		}
		if c.Done {
			chosen = append(chosen, c.Hash)
		}
	}
	if len(chosen) == len(choices) && !slices.Equal(chosen, p.chosen) {
		p.chosen, p.credits, p.update, p.next, p.ending = chosen, creditsFor(choices), make([][]byte, pieces), nil, nil
		p.done, p.waited = time.Now(), map[string]time.Duration{}
	}
}

// chosenResults returns the results that count, or nil unless all their headers are here.
func (p *progress) chosenResults() (list []*island.Result) {
	for _, hash := range p.chosen {
		if p.results[hash] == nil {
			return nil
		}
		list = append(list, p.results[hash])
	}
	return list
}

func (s *Site) deliverOwn(_ context.Context, t task, res *island.Result) {
	s.update(func() {
		if t.Start == s.start.Hash {
			s.round.keep(res)
			s.round.note(claim{Island: t.Island, Hash: res.Hash, By: s.self})
		}
	})
}

// Owners reports whether the sites share the adding. Each then receives only its own pieces of every result, and sends
// its pieces of the update to the others. Otherwise every site adds everything, which saves a round trip.
func Owners(sites, islands int) bool { return sites > 2 || islands > 4 }

// adder returns the rank from which this site gets piece i of the update. That may be its own.
func (s *Site) adder(i int) int {
	if n := len(s.view.Members); Owners(n, s.Rules.Islands) {
		return i % n
	}
	return s.view.Rank
}

// missing lists the pieces that have is lacking and that rank adds. have may be nil.
func (s *Site) missing(have [][]byte, rank int) (list []int) {
	for i := range s.Rules.Pieces() {
		if (have == nil || have[i] == nil) && s.adder(i) == rank {
			list = append(list, i)
		}
	}
	return list
}

// piecesRequest asks for pieces of a result, or of the update that is made from Chosen.
type piecesRequest struct {
	Start  Hash
	Island int
	Result Hash
	Chosen []Hash
	Pieces []int
}

// piecesReply is followed by the pieces, unless Later is set.
type piecesReply struct {
	Later  bool
	Header []byte // of a result
}

// wanted returns what this site needs from another, or nil.
func (s *Site) wanted(from string) *piecesRequest {
	if s.plan.Start != s.start.Hash || s.round.next != nil {
		return nil
	}
	for i, c := range s.plan.Islands {
		if c.Holder != from {
			continue
		}
		var have [][]byte
		if res := s.round.results[c.Hash]; res != nil {
			have = res.Pieces
		}
		if list := s.missing(have, s.view.Rank); have == nil || len(list) > 0 {
			return &piecesRequest{Start: s.start.Hash, Island: i, Result: c.Hash, Pieces: list}
		}
	}
	rank := slices.IndexFunc(s.view.Members, func(m swarm.Member) bool { return m.Peer == from })
	if s.round.chosen == nil {
		return nil
	}
	if list := s.missing(s.round.update, rank); len(list) > 0 {
		return &piecesRequest{Start: s.start.Hash, Chosen: s.round.chosen, Pieces: list}
	}
	return nil
}

// pull fetches whatever this site needs from another, until the stream breaks.
func (s *Site) pull(ctx context.Context, from swarm.Member) error {
	c, err := s.ask(ctx, contactOf(from), forPieces, nil, nil)
	if err != nil {
		return err
	}
	defer c.close()
	for ctx.Err() == nil && err == nil {
		var q *piecesRequest
		var start *island.Start
		if s.awaitFor(ctx, heartbeat, func() bool { q, start = s.wanted(from.Peer), s.start; return q != nil }) {
			err = s.fetchPieces(c, start, q)
		} else {
			err = c.send(nil) // keeps the stream open
		}
	}
	return err
}

// fetchPieces makes one request. Each piece is checked before it is stored.
func (s *Site) fetchPieces(c *stream, start *island.Start, q *piecesRequest) (err error) {
	run := s.Rules
	var reply piecesReply
	if err := errors.Join(c.send(q), c.receive(&reply, maxMessage)); err != nil || reply.Later {
		return err
	}
	var res *island.Result
	if q.Chosen == nil {
		if res, err = run.ParseResult(start, q.Island, reply.Header); err != nil || res.Hash != q.Result {
			return errors.Join(island.ErrInvalid, err)
		}
		s.update(func() {
			if s.start == start {
				res = s.round.keep(res)
			}
		})
	}
	for _, i := range q.Pieces {
		began := time.Now()
		piece, err := c.read(run.UpdateSize(i))
		switch {
		case err != nil:
		case res != nil:
			err = run.CheckPiece(res, i, piece)
		case !run.ValidUpdate(i, piece):
			err = fmt.Errorf("piece %d of the update is invalid", i)
		}
		if err != nil {
			return err
		}
		s.cfg.Node.Untimed()
		s.update(func() {
			if s.round.chosen != nil {
				s.round.waited[c.other] += min(time.Since(began), time.Since(s.round.done))
			}
			if res != nil {
				res.Pieces[i] = piece
			} else if slices.Equal(s.round.chosen, q.Chosen) {
				s.round.update[i] = piece
			}
		})
	}
	return nil
}

// servePieces is the other end of pull.
func (s *Site) servePieces(ctx context.Context, c *stream) error {
	for {
		var q *piecesRequest
		if err := c.receive(&q, maxMessage); err != nil {
			return err
		} else if q == nil {
			continue
		}
		var reply piecesReply
		var pieces [][]byte
		if !s.awaitFor(ctx, heartbeat/2, func() (ok bool) { reply.Header, pieces, ok = s.pieces(q); return ok }) {
			reply, pieces = piecesReply{Later: true}, nil
		}
		if err := c.sendWith(reply, pieces); err != nil {
			return err
		}
	}
}

// pieces returns what a request asks for, if all of it is here.
func (s *Site) pieces(q *piecesRequest) (header []byte, pieces [][]byte, ok bool) {
	have := s.round.update
	if res := s.round.results[q.Result]; res != nil {
		header, have = res.Encoded, res.Pieces
	} else if q.Chosen == nil || !slices.Equal(q.Chosen, s.round.chosen) {
		return nil, nil, false
	}
	for _, i := range q.Pieces {
		if i < 0 || i >= len(have) || have[i] == nil {
			return nil, nil, false
		}
		pieces = append(pieces, have[i])
	}
	return header, pieces, true
}

// join adds the results as their pieces arrive, and makes the next start aside.
func (s *Site) join(ctx context.Context) error {
	for {
		var work func()
		if err := s.await(ctx, func() bool { work = s.joining(); return work != nil }); err != nil {
			return err
		}
		work()
	}
}

// joining returns the next piece of work for join, which runs without the lock. It returns nil if there is none.
func (s *Site) joining() func() {
	run, start, chosen, update := s.Rules, s.start, s.round.chosen, s.round.update
	results := s.round.chosenResults()
	if results == nil || s.round.next != nil {
		return nil
	}
	store := func(f func()) {
		s.update(func() {
			if slices.Equal(s.round.chosen, chosen) {
				f()
			}
		})
	}
	for i := range update {
		if update[i] != nil || s.adder(i) != s.view.Rank {
			continue
		}
		if pieces := island.PieceOfEach(results, i); pieces != nil {
			return func() {
				s.at(fsdp.PhaseReduce, run.End(start.Position.Step))
				piece := run.JoinPiece(start, i, pieces)
				store(func() { s.round.update[i] = piece })
			}
		}
	}
	if slices.ContainsFunc(update, func(piece []byte) bool { return piece == nil }) {
		return nil
	}
	update = slices.Clone(update)
	return func() {
		next, losses := run.Next(start, results, update)
		e := &ending{Results: chosen, Next: next.Hash, Bad: next.Position.Bad, Losses: losses}
		_ = e.StateHash.UnmarshalText([]byte(next.Position.StateHash)) // it was just computed
		store(func() { e.Credits, s.round.next, s.round.ending = s.round.credits, next, e })
	}
}
