package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"shoal/internal/contact"
	"shoal/peer"
)

const (
	findTimeout = 20 * time.Second // for finding a run
	viaTimeout  = 10 * time.Second // for reaching the peers in Config.Via
)

// checkFind validates Link, Via and LAN without using the network.
func (c *Config) checkFind() error {
	switch {
	case c.Link != "" && c.LAN != "":
		return errors.New("lan: a peer that has a link needs no name on the local network")
	case c.Link == "" && c.RunFile == nil && len(c.Via) > 0:
		return errors.New("via: say which run to look for, as RUN-ID.SECRET")
	case c.Link != "":
		return contact.Check(c.Link, c.Via)
	}
	return nil
}

// find returns the link of the run to join.
func (s *session) find(ctx context.Context, say func(string)) (peer.Link, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, findTimeout, peer.ErrRunNotFound)
	defer cancel()
	if s.cfg.Link == "" {
		say("looking for the run " + s.cfg.LAN + " on the local network ...")
		return s.host.FindLAN(ctx, s.cfg.LAN, func(names []string) {
			say("nobody here has a run " + s.cfg.LAN + ", but there is " + strings.Join(names, ", ") + "; still looking ...")
		})
	}
	return contact.Find(ctx, s.host, s.cfg.Link, s.cfg.Via, say)
}

// advertise makes the run discoverable. Every member publishes it in the DHT. The peer that starts the run also
// advertises it on the local network if Config.LAN is set.
func (s *session) advertise(ctx context.Context, link peer.Link) error {
	link.Peer, link.Addrs = s.host.Self(), s.host.Addrs()
	// A browser can look runs up, but can't publish them.
	if err := s.host.ProvideRun(link); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if s.cfg.Joins() {
		return nil
	}
	if len(s.cfg.Via) > 0 {
		ctx, cancel := context.WithTimeout(ctx, viaTimeout)
		defer cancel()
		if err := s.host.JoinDHT(ctx, s.cfg.Via); err != nil {
			return fmt.Errorf("via: %w", err)
		}
	}
	if s.cfg.LAN != "" {
		return s.host.AdvertiseLAN(s.cfg.LAN, link)
	}
	return nil
}
