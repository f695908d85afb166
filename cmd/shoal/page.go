package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/internal/checkpoint"
	"shoal/peer"
)

// noPage is the value of --page that turns the page off.
const noPage = "none"

// servePage serves the join page for browsers at the --page address. The page shows the run as soon as this peer has
// joined it. The server is nil if there is no page.
func (n *nodeFlags) servePage(cfg *shoal.Config, obs *observers) (*page.Server, error) {
	if n.page == noPage {
		return nil, nil
	}
	wrong := func(err error) error {
		return wrongInput{fmt.Errorf("--page: %w: "+
			"give an address of this machine with a free port, as in :4780, or none", err)}
	}
	h, err := page.NewHandler(page.Config{})
	if errors.Is(err, page.ErrNotBuilt) && n.page == "" {
		cfg.OnNotice(fmt.Sprintf("there is no page for browsers: %v", err))
		return nil, nil
	}
	if err != nil {
		return nil, wrong(err)
	}
	s, err := serveAsBefore(cfg, h, n.page)
	if err != nil {
		return nil, wrong(err)
	}
	linked := cfg.OnOwnLink // prints the page's address, so it comes last
	cfg.OnOwnLink = func(link string) {
		live := obs.live.Load()
		if l, err := peer.ParseLink(link); err == nil { // always true for this peer's own link
			if cfg.Links != "" { // fails if the run's links don't last
				os.WriteFile(pagePortFile(cfg, l.Run), []byte(s.Port()), 0o600)
			}
			h.Run(func() any { return live.About() }, l.Secret, l.Code())
			if _, admitted := trustOf(live); admitted {
				volunteer := l.For(peer.Volunteer)
				h.Run(func() any { return forVolunteer(live.About()) }, volunteer.Secret, volunteer.Code())
			}
			watcher := l.For(peer.Watcher)
			h.Run(func() any { return withoutLink(live.About()) }, watcher.Secret, watcher.Code())
		}
		if linked != nil {
			linked(link)
		}
	}
	return s, nil
}

// pagePortFile returns the file with the port of a run's page. It is kept and removed with the run's links.
func pagePortFile(cfg *shoal.Config, run string) string {
	return filepath.Join(cfg.Links, folderName(run), "page")
}

// serveAsBefore serves the page at the address of --page. If that leaves the port open, it is the one that the page had
// before the run was resumed, or else a free one.
func serveAsBefore(cfg *shoal.Config, h *page.Handler, address string) (*page.Server, error) {
	host, anyPort := strings.CutSuffix(address, ":0")
	if host = strings.Trim(host, "[]"); address == "" {
		host = pageHost(cfg.Listen)
	} else if !anyPort {
		return page.Serve(address, h, nil)
	}
	if port, err := os.ReadFile(pagePortFile(cfg, checkpoint.FirstID(cfg.Checkpoint))); err == nil && cfg.Resume {
		s, err := page.Serve(net.JoinHostPort(host, string(port)), h, nil)
		if err == nil {
			return s, nil
		}
		cfg.OnNotice(fmt.Sprintf("the page has a new address: %v", err))
	}
	if anyPort {
		return page.Serve(address, h, nil)
	}
	return page.ServeNear(host, h)
}

// pageHost returns the page's default host: loopback if the peer listens only on loopback, otherwise all interfaces.
func pageHost(listen []string) string {
	alone := len(listen) > 0 && !slices.ContainsFunc(listen, func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		ip, err2 := netip.ParseAddr(host)
		return err != nil || host != "localhost" && (err2 != nil || !ip.IsLoopback())
	})
	if alone {
		return "127.0.0.1"
	}
	return ""
}

// forVolunteer returns what a volunteer may know. It derives the link each time, because the certificates change.
func forVolunteer(a shoal.About) shoal.About {
	l, err := peer.ParseLink(a.Link)
	if err != nil {
		return withoutLink(a)
	}
	a.Link = l.For(peer.Volunteer).String()
	return a
}

// withoutLink returns what a watcher may know.
func withoutLink(a shoal.About) shoal.About {
	a.Link, a.Status = "", a.Status.WithoutData()
	return a
}
