package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/internal/text"
	"shoal/internal/userdir"
	"shoal/peer"
)

// publicFlags give the page of a relay or a run an address on the internet.
type publicFlags struct {
	domain, acme, url string
}

func (p *publicFlags) add(f *pflag.FlagSet) {
	f.StringVar(&p.domain, "domain", "", "`name` of this host, as in example.org: serve the page there by https, "+
		"on port 443; this accepts the terms of the certificate's issuer")
	f.StringVar(&p.acme, "acme", "",
		"`URL` of the ACME directory that issues the certificate for --domain (default: Let's Encrypt)")
	f.StringVar(&p.url, "page-url", "",
		"`URL` of your own proxy before --page, as in https://example.org; it must pass WebSockets too")
}

var domainName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z0-9][a-z0-9-]{0,61}[a-z0-9]$`)

// check validates the flags. It returns the page's address and the multiaddr of its WebSockets, or "" without any.
func (p *publicFlags) check() (address, socket string, err error) {
	p.domain = strings.TrimSuffix(strings.ToLower(p.domain), ".")
	_, notIP := netip.ParseAddr(p.domain)
	acme, notURL := url.Parse(p.acme)
	switch address = p.url; {
	case p.domain != "" && p.url != "":
		err = errors.New("--domain serves https itself, and --page-url is for a proxy that does: give only one")
	case p.domain == "" && p.acme != "":
		err = errors.New("--acme: it is only for --domain, leave it out")
	case p.acme != "" && (notURL != nil || acme.Scheme != "https" || acme.Host == ""):
		err = fmt.Errorf("--acme: %.100q is not an https address, use one such as %s", p.acme, page.LetsEncrypt)
	case p.domain != "" && (notIP == nil || !domainName.MatchString(p.domain)):
		err = fmt.Errorf("--domain: %.100q is not a domain, give only a name that points to this host, as in example.org",
			p.domain)
	case p.domain != "":
		address = "https://" + p.domain
	case p.url == "":
		return "", "", nil
	}
	if err == nil {
		if socket, err = peer.PageAddr(address); err == nil {
			return strings.TrimRight(address, "/") + "/", socket, nil
		}
		err = fmt.Errorf("--page-url: %w", err)
	}
	return "", "", wrongInput{err}
}

// serveDomain serves h by https at --domain. If it needs a new certificate, that takes some seconds.
func (a *app) serveDomain(ctx context.Context, p *publicFlags, h http.Handler) (*page.Server, error) {
	dir, err := userdir.Certificates.Path()
	if err != nil {
		return nil, fmt.Errorf("--domain: there is no folder for its certificate: %w", err)
	}
	d := page.Domain{Name: p.domain, Listen: ":443", ACME: cmp.Or(p.acme, page.LetsEncrypt),
		Dir: dir, Log: a.log}
	s, err := d.Serve(ctx, h)
	switch {
	case err == nil || ctx.Err() != nil:
		return s, err
	case errors.Is(err, page.ErrNoCertificate):
		return nil, fmt.Errorf("--domain: %s: check that the name points to this host, and that TCP port 443 is open",
			text.Line(err.Error()))
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("--domain: %w: allow it with `sudo setcap cap_net_bind_service=+ep PROGRAM`", err)
	}
	return nil, fmt.Errorf("--domain: %w: if another web server has that port, use it as a proxy, with --page-url", err)
}

// publish gives the run's page its address on the internet, if the flags or the run's relay offer one. Call it after
// servePage. Call n.site.stopPosting when the run has ended.
func (a *app) publish(ctx context.Context, n *nodeFlags, cfg *shoal.Config, obs *observers) error {
	own, socket, err := n.public.check()
	if err != nil {
		return err
	}
	site := n.site
	if own != "" && site.server == nil {
		return wrongInput{errors.New("--page none turns the page off, so it can have no --domain or --page-url")}
	}
	if own != "" {
		cfg.Announce = append(cfg.Announce, socket)
	}
	if n.public.domain != "" {
		if site.secure, err = a.serveDomain(ctx, &n.public, site.server.Handler); err != nil {
			return err
		}
	}
	var once sync.Once
	first := func(then func(string)) func(string) { // the page must work by the time that its address is printed
		return func(link string) {
			l, _ := peer.ParseLink(link) // this peer made it
			once.Do(func() {
				address := own
				if own != "" {
					site.server.PassSockets(peer.WebSocketAt(l.Addrs))
				}
				if site.poster = n.poster(cfg, obs.live.Load(), l); site.poster != nil {
					address = cmp.Or(own, site.poster.Address())
				}
				site.startPosting(ctx)
				if address != "" {
					site.public.Store(&address)
					site.SetAddress(address)
				}
			})
			if then != nil {
				then(link)
			}
		}
	}
	cfg.OnLink, cfg.OnOwnLink = first(cfg.OnLink), first(cfg.OnOwnLink)
	return nil
}

// poster returns what posts the run's state to its relay, or nil if the relay serves no page for it.
func (n *nodeFlags) poster(cfg *shoal.Config, live *shoal.Live, l peer.Link) *page.Poster {
	if l.Page() == "" || l.Token == "" || l.Role != peer.Member {
		return nil
	}
	p := &page.Poster{Run: &n.site.Run, Page: l.Page(), Links: []peer.Link{l, l.For(peer.Watcher)}, Notice: cfg.OnNotice}
	if _, admitted := trustOf(live); admitted {
		p.Links = append(p.Links, l.For(peer.Volunteer))
	}
	if n.publicAbout {
		p.Title = live.Status().About
	}
	if cfg.RunFile == nil {
		p.Stands = func() bool { return live.Status().Leader == l.Peer }
	}
	return p
}
