package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal/cmd/shoal/internal/page"
	"shoal/internal/contact"
	"shoal/internal/userdir"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/report"
	"shoal/swarm"
)

const (
	relayPeers = 1024        // peers that a relay serves at once
	loadPeriod = time.Minute // between two reports of its load

	pageCarry bitRate = 100e6 // the default of --carry for a relay with a page, because tabs must be carried
)

func (a *app) relayCommand() *cobra.Command {
	cfg := peer.Config{Public: true, MaxPeers: relayPeers, Version: version.Version}
	var carry bitRate
	var public publicFlags
	var pageAt string
	cmd := &cobra.Command{
		Use:        "relay",
		SuggestFor: []string{"rendezvous", "bootstrap"},
		Short:      "Be a meeting point for peers behind home routers",
		Long: "Be a meeting point. Run this on a host that everybody can reach, such as the\n" +
			"smallest rented one. It needs no model and no data, and can't read either.\n" +
			"Peers meet here and then connect directly. If their routers don't allow that,\n" +
			"somebody has to carry their traffic: with --carry, this relay does.\n" +
			"With --domain it also serves the page, so that any browser can join or watch the\n" +
			"runs that have its token. Those who open that page must trust this host.",
		Example: "  shoal relay\n" +
			"  shoal relay --domain example.org\n" +
			"  shoal relay --listen :4001 --announce example.org:4001 --carry 20Mbit",
		Args: takes(0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, addr := range cfg.Listen {
				if err := peer.CheckListen(addr); err != nil {
					return wrongInput{fmt.Errorf("--listen: %w", err)}
				}
			}
			for _, addr := range cfg.Announce {
				if err := peer.CheckAnnounce(addr); err != nil {
					return wrongInput{fmt.Errorf("--announce: %w", err)}
				}
			}
			var err error
			if cfg.Page, err = relayPage(&public, cmd.Flags().Changed("page")); err != nil {
				return err
			}
			if cfg.Page != "" {
				carry = cmp.Or(carry, pageCarry)
			}
			if _, port, err := net.SplitHostPort(first(cfg.Listen)); public.domain != "" && len(cfg.Announce) == 0 &&
				err == nil && port != "0" {
				cfg.Announce = []string{net.JoinHostPort(public.domain, port)}
			}
			cfg.Carry, cfg.Log = cmp.Or(float64(carry)/8, -1), a.log
			if cfg.Identity == "" {
				cfg.Identity = a.relayIdentity()
			}
			h, err := peer.New(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			defer h.Close()
			if cfg.Page == "" {
				printRelay(a.stdout, h, carry)
				tellLoad(cmd.Context(), a.stdout, h, nil)
				return nil
			}
			site, server, err := a.serveRelayPage(cmd.Context(), h, &public, pageAt)
			if err != nil {
				return err
			}
			defer site.Tidy()
			defer server.Close()
			printRelay(a.stdout, h, carry)
			printRelayPage(a.stdout, site, cfg.Page)
			tellLoad(cmd.Context(), a.stdout, h, site)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&cfg.Listen, "listen", []string{":4001"}, "`address` to listen on; open this port for TCP and UDP")
	f.StringSliceVar(&cfg.Announce, "announce", nil, "`address` at which others reach this host, host:port")
	f.Var(&carry, "carry", "carry tensors at up to this speed in total, as in 20Mbit, for runs that have the token "+
		"(default: only introduce peers, or "+new(pageCarry).String()+" with a page)")
	public.add(f)
	f.StringVar(&pageAt, "page", "127.0.0.1:4780", "with --page-url: `address` at which the proxy finds the page")
	f.StringVar(&cfg.Identity, "identity", "",
		"`file` with the relay's key, created if missing (default: shoal/relay.key in the user's configuration folder)")
	return cmd
}

// relayPage returns the address of a relay's page, or "" if it has none.
func relayPage(public *publicFlags, hasPage bool) (string, error) {
	address, _, err := public.check()
	switch {
	case err != nil:
		return "", err
	case hasPage && public.url == "":
		return "", wrongInput{errors.New("--page: a relay serves its page only by https, add --page-url or use --domain")}
	case address != "" && !strings.HasPrefix(address, "https:"):
		return "", wrongInput{errors.New("--page-url: browsers open a run's state only by https, give such an address")}
	}
	return address, nil
}

// serveRelayPage serves the page and the tabs' WebSockets: at --domain, or for a proxy at pageAt.
func (a *app) serveRelayPage(ctx context.Context, h *peer.Host, public *publicFlags,
	pageAt string) (site *page.Relay, server *page.Server, err error) {
	socket := peer.WebSocketAt(h.Addrs())
	if socket == "" {
		return nil, nil, wrongInput{errors.New("--listen: tabs need a WebSocket address, give HOST:PORT as in :4001")}
	}
	files, err := page.NewHandler(page.Config{})
	if err != nil {
		return nil, nil, err
	}
	files.PassSockets(socket)
	dir, err := userdir.Relayed.Path(h.Self())
	if err == nil {
		site, err = page.NewRelay(files, h.Token(), dir, func(text string) { fmt.Fprintln(a.stderr, "shoal:", text) })
	}
	if err != nil {
		return nil, nil, fmt.Errorf("there is no folder for the runs' last states: %w", err)
	}
	site.Carry = h.Carry
	if public.domain != "" {
		server, err = a.serveDomain(ctx, public, site)
	} else if server, err = page.Serve(pageAt, files, site); err != nil {
		err = wrongInput{fmt.Errorf("--page: %w: give an address of this machine with a free port", err)}
	}
	return site, server, err
}

// printRelayPage says what the relay does for browsers.
func printRelayPage(w io.Writer, site *page.Relay, address string) {
	fmt.Fprintf(w, "it serves their page at %s, and keeps the last public state of %d runs for %d days\n",
		address, page.MaxRuns, page.KeepDays)
	if !site.CanJoin() {
		fmt.Fprintf(w, "browsers can watch but not join: %v\n", page.ErrNotBuilt)
	}
}

// relayIdentity returns the default key file. Links name a relay by its key, so the key must survive restarts.
func (a *app) relayIdentity() string {
	file, err := userdir.RelayKey.Path()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err != nil {
		fmt.Fprintf(a.stderr, "shoal: links won't work after this relay restarts, unless you add --identity FILE: %v\n", err)
		return ""
	}
	return file
}

// printRelay says how to use the relay.
func printRelay(w io.Writer, h *peer.Host, carry bitRate) {
	addrs := slices.DeleteFunc(h.Addrs(), func(a string) bool { return contact.SplitAddr(a).TCPPort == "" })
	address, reach := "HOST:PORT", peer.ReachOf(addrs)
	if i := slices.IndexFunc(addrs, func(a string) bool { return peer.ReachOf([]string{a}) == reach }); i >= 0 {
		best := contact.SplitAddr(addrs[i])
		address = net.JoinHostPort(best.Host, best.TCPPort)
	}
	if carry > 0 {
		address = h.Token() + "@" + address
	}
	fmt.Fprintf(w, "relay %s is ready; start a run with: shoal up RUN.yaml --relay %s\n", swarm.Short(h.Self()), address)
	if reach < peer.Anywhere {
		fmt.Fprintln(w, "this host doesn't know its public IPv4 address: in the command above, use the address that "+
			"your provider shows, or restart the relay with --announce ADDRESS:PORT")
	}
	if carry > 0 {
		fmt.Fprintf(w, "it carries up to %s/s for runs that have the token before the @\n", carry.String())
	} else {
		fmt.Fprintln(w, "it only introduces peers; for routers that allow no direct connection, add --carry 20Mbit")
	}
}

// tellLoad prints the relay's load whenever it has changed, and once more when ctx ends. It also tidies site,
// unless that is nil.
func tellLoad(ctx context.Context, w io.Writer, h *peer.Host, site *page.Relay) {
	tick := time.NewTicker(loadPeriod)
	defer tick.Stop()
	for told, toldKept := h.Relaying(), ""; ctx.Err() == nil; {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		kept := ""
		if site != nil {
			kept = counted(site.Tidy(), "run") + " kept, "
		}
		if now := h.Relaying(); now != told || kept != toldKept || ctx.Err() != nil {
			told, toldKept = now, kept
			fmt.Fprintf(w, "%s  %s%s, %s between them, %s carried so far\n", time.Now().Format(time.DateTime), kept,
				counted(now.Peers, "peer"), counted(now.Circuits, "connection"), report.Bytes(now.Bytes))
		}
	}
}

// oneRelay is the value of --relay. A second one would silently replace the first, so it is refused.
type oneRelay string

func (r *oneRelay) Set(text string) error {
	if *r != "" {
		return errors.New("a peer takes one relay; other members may name others")
	}
	*r = oneRelay(text)
	return nil
}

func (r *oneRelay) String() string { return string(*r) }
func (r *oneRelay) Type() string   { return "string" }
