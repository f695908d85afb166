package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/checkpoint"
	"shoal/peer"
)

// noPage is the value of --page that turns the page off.
const noPage = "none"

// BuildsPeer is false in tests, where hundreds of processes run in the checkout.
var BuildsPeer = true

// pageSite is a run's page. Its state is kept even without a server, because a relay may serve that.
type pageSite struct {
	page.Run
	server      *page.Server // nil if there is none
	secure      *page.Server // the same page at --domain, or nil
	poster      *page.Poster // nil if no relay serves the page
	stopBuild   func()
	stopPosting func() // tells the relay how the run has ended

	// public is the address on the internet, without a code: this peer's own, or else its relay's. It may be nil.
	public atomic.Pointer[string]
}

// startPosting keeps the page at the relay up to date, until stopPosting.
func (s *pageSite) startPosting(ctx context.Context) {
	if s.poster == nil {
		return
	}
	stop := s.poster.Start()
	s.stopPosting = func() {
		if ctx.Err() != nil { // the interrupt that has ended the run
			extendDeadline(ctx)
		}
		stop()
	}
}

func (s *pageSite) close() {
	for _, server := range []*page.Server{s.server, s.secure} {
		if server != nil {
			server.Close()
		}
	}
}

// servePage serves the page for browsers at the --page address. The page shows the run as soon as this peer has joined
// it. Call closePage at the end.
func (n *nodeFlags) servePage(cfg *shoal.Config, obs *observers) error {
	site := &pageSite{stopBuild: func() {}, stopPosting: func() {}}
	n.site = site
	obs.add(func(l *shoal.Live) { site.Follow(l.About) })
	if n.page == noPage {
		return nil
	}
	h, err := page.NewHandler(page.Config{})
	if err == nil {
		site.server, err = serveAsBefore(cfg, h, n.page)
	}
	if err != nil {
		return wrongInput{fmt.Errorf("--page: %w: "+
			"give an address of this machine with a free port, as in :4780, or none", err)}
	}
	if address, remote := forPhone(site.server.Addresses()); remote {
		site.SetAddress(address)
	}
	if BuildsPeer {
		if site.stopBuild, err = h.BuildPeer(cfg.OnNotice); err != nil {
			cfg.OnNotice(fmt.Sprintf("browsers can watch but not join: %v", err))
		}
	}
	linked := cfg.OnOwnLink // prints the page's address, so it comes last
	cfg.OnOwnLink = func(link string) {
		live := obs.live.Load()
		if l, err := peer.ParseLink(link); err == nil { // always true for this peer's own link
			if cfg.Links != "" { // fails if the run's links don't last
				os.WriteFile(pagePortFile(cfg, l.Run), []byte(site.server.Port()), 0o600)
			}
			h.Show(&site.Run, l, l.For(peer.Watcher))
			if _, admitted := trustOf(live); admitted {
				h.Show(&site.Run, l.For(peer.Volunteer))
			}
			if n.publicAbout {
				h.Publish(live.Status().About)
			}
		}
		if linked != nil {
			linked(link)
		}
	}
	return nil
}

// closePage lets open pages see how the run has ended, and stops the server. It stays until the program exits if
// members may still want to save the model, or if the user goes on to try it, since friends may come late.
func (a *app) closePage(ctx context.Context, n *nodeFlags) {
	site := n.site
	site.stopBuild()
	if dir := cmp.Or(n.model.adapter, n.model.dir); dir != "" {
		site.OfferModel(dir, rundir.Name(filepath.Base(rundir.Absolute(dir))))
	}
	if site.server != nil && site.Ended() {
		if ctx.Err() != nil { // the interrupt that paused the run
			extendDeadline(ctx)
		}
		site.server.Linger(context.WithoutCancel(ctx))
	}
	if !site.ModelWanted() && (!n.endsAtPrompt || n.model.dir == "") {
		site.close()
		return
	}
	site.startPosting(ctx)
	a.atExit = append(a.atExit, func() {
		if ctx.Err() == nil && site.ModelWanted() {
			fmt.Fprintf(a.stderr, "a member's page is open, so it stays for up to %.0f minutes to let them save\n"+
				"the model (Ctrl-C ends that)\n", page.SaveTime.Minutes())
			site.AwaitSaves(ctx)
		}
		site.stopPosting()
		site.close()
	})
}

// pagePortFile returns the file with the port of a run's page. It is kept and removed with the run's links.
func pagePortFile(cfg *shoal.Config, run string) string {
	return filepath.Join(cfg.Links, rundir.Name(run), "page")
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
