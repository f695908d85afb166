package round

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"shoal/internal/frame"
	"shoal/internal/island"
	"shoal/internal/text"
	"shoal/swarm"
)

const (
	// MaxWorkers is the most volunteers that one site takes.
	MaxWorkers = 256

	maxUploads  = 4               // volunteers that fetch the parameters at the same time
	maxMessages = 100             // from a volunteer in a second
	farewell    = 5 * time.Second // how long a site waits for its workers to learn of the end
	maxHeader   = 2 << 20         // bytes in a result's header
)

// guest is a worker that is attached to this site.
type guest struct {
	presence
	given      task // the last one that the board assigned to it
	delivering bool
	hangUp     func()
}

// serve handles an incoming stream.
func (s *Site) serve(peer string, conn net.Conn) {
	closed := false
	s.read(func() {
		if closed = s.closed; !closed {
			s.serving.all.Add(1)
		}
	})
	if closed {
		conn.Close()
		return
	}
	defer s.serving.all.Done()
	c := s.newStream(s.serving.ctx, conn, peer)
	defer c.close()
	if err := s.answer(s.serving.ctx, c); err != nil {
		s.Log.Debug("a stream of the islands ended", "peer", peer, "err", err)
	} else {
		c.linger()
	}
}

func (s *Site) answer(ctx context.Context, c *stream) error {
	var h hello
	if err := c.receive(&h, maxHello); err != nil {
		return err
	}
	who, refused := s.admit(c.other, &h)
	if err := c.send(welcome{refused}); err != nil || refused != "" {
		return err
	}
	switch h.Purpose {
	case forBoard:
		return s.serveBoard(ctx, c)
	case forPieces:
		return s.servePieces(ctx, c)
	case forWork:
		return s.serveWorker(ctx, c, who)
	case forDelivery:
		return s.serveDelivery(c)
	case forStart:
		return s.serveStart(c, who)
	case forStatus:
		return c.send(s.cfg.Status())
	}
	return fmt.Errorf("a stream has the unknown purpose %d", h.Purpose)
}

// admit returns who a peer is, or why it is refused.
func (s *Site) admit(peer string, h *hello) (who identity, refused string) {
	is := func(secret string) bool {
		return secret != "" && subtle.ConstantTimeCompare([]byte(h.Secret), []byte(secret)) == 1
	}
	who = identity{Peer: peer, Kind: "daemon", Role: AsVolunteer, Name: text.Name(h.Offer.Name)}
	if h.Offer.Kind != who.Kind {
		who.Kind = "browser"
	}
	if is(s.Secret) {
		who.Role = AsWorker
	}
	var out string
	var full bool
	s.read(func() { out, full = s.orderFor(peer).Refused, len(s.guests) >= MaxWorkers && s.guests[peer] == nil })
	switch {
	case h.Run != s.RunID:
		return who, "the link is for another run"
	case !who.trusted() && !is(s.cfg.GuestSecret):
		return who, "the link's secret is wrong, or the run has new links"
	case h.Purpose == forBoard || h.Purpose == forPieces:
		if !who.trusted() {
			return who, "only members may ask for that"
		}
	case out != "":
		return who, refusal(peer, out)
	case h.Offer.ModelHash != s.Offer.ModelHash:
		return who, "this program builds a different model or data set: use the same program and version"
	case h.Offer.Fingerprint != s.Offer.Fingerprint:
		return who, fmt.Sprintf("this device (%.40s) computes other bits than the run's: "+
			"use the same release, or another device", text.Line(h.Offer.Backend))
	case full && !who.trusted():
		return who, fmt.Sprintf("this peer has %d volunteers already: try later, or another member's link", MaxWorkers)
	case h.Purpose == forWork:
		bans := s.cfg.Node.Status().Bans
		if i := slices.IndexFunc(bans, func(b swarm.Ban) bool { return b.Peer == peer }); i >= 0 {
			return who, bans[i].Reason
		}
	}
	return who, ""
}

// refusal is what the user of a device that is out reads.
func refusal(peer, why string) string {
	return fmt.Sprintf("this device %s; test its memory; a member lets it back in with shoal readmit %s",
		why, strings.TrimPrefix(swarm.Short(peer), "…"))
}

// serveWorker passes the board's orders on to a worker, and its activity to the board.
func (s *Site) serveWorker(ctx context.Context, c *stream, who identity) error {
	g := &guest{presence: presence{Who: who}, hangUp: func() { c.conn.Close() }}
	if !who.trusted() { // each of its messages makes the board plan again
		c.limit = rate.NewLimiter(maxMessages, maxMessages)
	}
	var old *guest
	s.update(func() {
		if old = s.guests[who.Peer]; old != nil {
			g.given = old.given
		}
		s.guests[who.Peer] = g
	})
	if old != nil {
		old.hangUp()
	}
	defer s.update(func() {
		if s.guests[who.Peer] == g {
			delete(s.guests, who.Peer)
		}
	})
	say := func() order {
		o := s.orderFor(who.Peer)
		if o.Refused != "" {
			o = order{Refused: refusal(who.Peer, o.Refused)}
		}
		return o
	}
	return converse(ctx, c, &s.monitor, maxHello, say, func(a activity) {
		if !s.mayWorkOn(g, a.Task) {
			a.Task = task{}
		}
		g.Activity = a
	})
}

// mayWorkOn reports whether a worker's task is to be believed. A volunteer that chose its own could check a friend.
func (s *Site) mayWorkOn(g *guest, t task) bool {
	return (g.Who.trusted() || t == g.given) && t.Island >= 0 && t.Island < s.Rules.Islands
}

// delivery is followed by the result's pieces. The answer is an empty frame.
type delivery struct {
	Task   task
	Header []byte
}

// serveDelivery takes a worker's result. From then on this site keeps it as its own.
func (s *Site) serveDelivery(c *stream) error {
	var d delivery
	if err := c.receive(&d, maxHeader); err != nil {
		return err
	}
	var g *guest
	var start *island.Start
	s.read(func() {
		g = s.guests[c.other]
		if g != nil && !g.delivering && s.mayWorkOn(g, d.Task) && !d.Task.Trial && d.Task.Start == s.start.Hash {
			start, g.delivering = s.start, true
		}
	})
	if start == nil {
		return errors.New("nobody waits for this result")
	}
	res, err := s.readResult(c, start, &d)
	s.update(func() {
		g.delivering = false
		said := claim{Island: d.Task.Island, By: g.Who}
		again := slices.ContainsFunc(s.round.claims, func(c claim) bool { return c.Island == said.Island && c.By == said.By })
		switch {
		case s.start != start:
		case err == nil && (!again || slices.Contains(s.round.claims, claim{said.Island, res.Hash, said.By, false})):
			said.Hash = s.round.keep(res).Hash
			s.round.note(said)
		case errors.Is(err, island.ErrInvalid) && !again:
			// The fault may be on this side, so it is a claim like any other, but one that nobody can confirm.
			said.Hash, said.By.Role = sha256.Sum256([]byte(s.Secret+c.other)), AsVolunteer
			s.round.note(said)
		}
	})
	if err != nil {
		return err
	}
	return c.write(nil)
}

func (s *Site) readResult(c *stream, start *island.Start, d *delivery) (*island.Result, error) {
	run := s.Rules
	res, err := run.ParseResult(start, d.Task.Island, d.Header)
	for i := 0; err == nil && i < run.Pieces(); i++ {
		if res.Pieces[i], err = c.read(run.ResultSize(i)); errors.Is(err, frame.ErrTooLong) {
			err = errors.Join(island.ErrInvalid, err)
		} else if err == nil {
			err = run.CheckPiece(res, i, res.Pieces[i])
		}
	}
	return res, err
}

// Close stops serving. If the run is over, end says how, and Close first gives the workers a moment to learn that.
func (s *Site) Close(end *End) {
	if end != nil {
		s.update(func() { s.end = end })
		s.awaitFor(context.Background(), farewell, func() bool { return len(s.guests) == 0 })
	}
	s.Transport.Handle(Protocol, nil)
	s.update(func() { s.closed = true })
	s.serving.stop()
}
