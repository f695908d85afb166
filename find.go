package shoal

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"shoal/peer"
)

const (
	findPatience = 20 * time.Second // for finding a run
	viaPatience  = 10 * time.Second // for reaching the peers in Config.Via
)

// joins reports whether this peer joins a run rather than starting one.
func (c *Config) joins() bool { return c.Link != "" || c.RunFile == nil && c.LAN != "" }

// checkFind validates Link, Via and LAN without using the network.
func (c *Config) checkFind() error {
	short := c.Link != "" && len(c.Via) > 0
	switch {
	case c.Link != "" && c.LAN != "":
		return errors.New("lan: a peer that has a link needs no name on the local network")
	case c.Link == "" && c.RunFile == nil && len(c.Via) > 0:
		return errors.New("via: say which run to look for, as RUN-ID.SECRET")
	case short:
		_, _, err := peer.ParseInvitation(c.Link)
		return err
	case c.Link != "" && strings.Contains(c.Link, "."):
		if _, _, err := peer.ParseInvitation(c.Link); err != nil {
			return err
		}
		return fmt.Errorf("%w: the short form RUN-ID.SECRET needs the address of a peer to ask at: add --via HOST:PORT", peer.ErrBadLink)
	case c.Link != "":
		_, err := peer.ParseLink(c.Link)
		return err
	}
	return nil
}

// find returns the link of the run to join.
func (m *member) find(ctx context.Context) (peer.Link, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, findPatience, peer.ErrRunNotFound)
	defer cancel()
	switch {
	case m.cfg.Link == "":
		m.notice("looking for the run %s on the local network ...", m.cfg.LAN)
		return m.host.FindLAN(ctx, m.cfg.LAN, func(names []string) {
			m.notice("nobody here has a run %s, but there is %s; still looking ...", m.cfg.LAN, strings.Join(names, ", "))
		})
	case len(m.cfg.Via) > 0:
		run, secret, err := peer.ParseInvitation(m.cfg.Link)
		if err != nil {
			return peer.Link{}, err
		}
		m.notice("looking for the run through %s ...", strings.Join(m.cfg.Via, ", "))
		return m.host.FindRun(ctx, run, secret, m.cfg.Via)
	}
	return peer.ParseLink(m.cfg.Link)
}

// beFound makes the run discoverable. Every member publishes it in the DHT. The peer that starts the run also
// advertises it on the local network if Config.LAN is set.
func (m *member) beFound(ctx context.Context, link peer.Link) error {
	link.Peer, link.Addrs = m.host.Self(), m.host.Addrs()
	// A browser can look runs up, but can't publish them.
	if err := m.host.ProvideRun(link); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if m.cfg.joins() {
		return nil
	}
	if len(m.cfg.Via) > 0 {
		ctx, cancel := context.WithTimeout(ctx, viaPatience)
		defer cancel()
		if err := m.host.JoinDHT(ctx, m.cfg.Via); err != nil {
			return fmt.Errorf("via: %w", err)
		}
	}
	if m.cfg.LAN != "" {
		return m.host.AdvertiseLAN(m.cfg.LAN, link)
	}
	return nil
}
