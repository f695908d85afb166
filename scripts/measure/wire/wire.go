// Package wire compares Shoal's encrypted streams and collectives with plain TCP and gloo.
package wire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"shoal/scripts/internal/job"
)

// Roles of the child processes.
const (
	roleMember = "member" // one rank of a collective
	roleServer = "server" // the far end of the TCP and libp2p streams
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	python, rounds, slice := f.Python(), f.Rounds(7), f.Slice(500*time.Millisecond)
	elements := f.Int("elements", 10_000_000, "number of 4-byte elements in a collective")
	role := f.String("role", "", "internal: the role of a child process")
	rank := f.Int("rank", 0, "internal: the rank of a child process")
	return func(ctx context.Context) (*job.Result, error) {
		switch {
		case *elements < ranks:
			return nil, fmt.Errorf("-elements %d: want at least %d", *elements, ranks)
		case *role == roleMember:
			return nil, serveMember(ctx, os.Stdin, os.Stdout, *rank, *elements)
		case *role == roleServer:
			return nil, serveStreams(ctx, os.Stdin, os.Stdout)
		}
		o := &outcome{rounds: *rounds, slice: *slice, elements: *elements}
		if err := o.measure(ctx, *python); err != nil {
			return nil, err
		}
		text, missed := tables(o)
		return &job.Result{Tables: text, Missed: missed}, nil
	}
}

// ranks is the number of processes in a collective.
const ranks = 4

// outcome holds the settings and the measurements.
type outcome struct {
	rounds   int
	slice    time.Duration
	elements int
	torch    string // version

	members, gloo side // seconds per collective
	near, far     pair // one stream over loopback and one over longLink
}

// side is one contender, with its time in each round.
type side struct {
	turn    func() (seconds float64, err error)
	seconds []float64
}

// pair is a stream between two peers and a plain TCP connection over the same link. Both move the same bytes.
type pair struct {
	shoal, tcp side
	bytes      int64
	cpu        []float64 // Shoal's CPU seconds per 10^9 bytes, summed over both ends
	tcpCPU     []float64
	close      func() error
}

// settle is the pause after a turn that lets its background work finish.
const settle = 20 * time.Millisecond

// measure lets the sides take turns, reversing their order after each round.
func (o *outcome) measure(ctx context.Context, python string) (err error) {
	members, err := startMembers(ctx, ranks, o.elements)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, members.close()) }()
	gloo, version, err := startGloo(ctx, python, ranks, o.elements)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, gloo.close()) }()
	o.torch = version
	o.members.turn = func() (float64, error) { return members.turn(memberRound{}) }
	o.gloo.turn = func() (float64, error) { return gloo.turn(struct{}{}) }
	for _, p := range []struct {
		*pair
		link  link
		slice time.Duration
	}{{&o.near, link{}, o.slice}, {&o.far, longLink, o.slice + 20*longLink.delay}} {
		if err := p.pair.open(ctx, p.link, p.slice); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.pair.close()) }()
	}
	sides := []*side{&o.members, &o.gloo, &o.near.shoal, &o.near.tcp, &o.far.shoal, &o.far.tcp}
	for i := range o.rounds {
		fmt.Fprintf(os.Stderr, "round %d of %d\n", i+1, o.rounds)
		for _, s := range sides {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			x, err := s.turn()
			if err != nil {
				return err
			}
			s.seconds = append(s.seconds, x)
			time.Sleep(settle)
		}
		slices.Reverse(sides)
	}
	return nil
}
