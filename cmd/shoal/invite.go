package main

import (
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"rsc.io/qr"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/internal/contact"
	"shoal/peer"
	"shoal/runfile"
	"shoal/swarm"
)

// linkWarning is printed with every link. It follows the link, because scripts read that from the first line.
const linkWarning = "before you share the link: anyone who joins can read the data and the model"

const withoutToken = "without a token the relay only introduces peers, so homes with strict routers can't join; " +
	"`shoal relay --carry 20Mbit` prints a token"

// maxPageAddresses limits how many of the page's addresses are printed.
const maxPageAddresses = 4

// invitation tells the user how others can join through this peer. Only Run's goroutine uses it.
type invitation struct {
	d      *display
	stderr io.Writer
	cfg    *shoal.Config
	site   *page.Server // nil if there is no page
	live   *shoal.Live
	self   string // the line that names this peer
}

// newInvitation sets the callbacks of cfg that print links. A cluster's peers print none, because the scheduler's logs
// are no place for a secret.
func newInvitation(d *display, stderr io.Writer, cfg *shoal.Config, obs *observers) *invitation {
	in := &invitation{d: d, stderr: stderr, cfg: cfg}
	d.linkDue = cfg.RunFile != nil && cfg.Cluster == nil
	cfg.OnSelf = func(id string) {
		if in.self = "this is peer " + swarm.Short(id); !d.linkDue {
			d.Line("%s", in.self)
		}
	}
	obs.add(func(l *shoal.Live) { in.live = l })
	if d.linkDue {
		cfg.OnLink = in.started
	} else if cfg.Cluster == nil {
		cfg.OnOwnLink = in.joined
	}
	return in
}

func (in *invitation) started(link string) {
	l, _ := peer.ParseLink(link) // this peer made it
	waits, reach := in.cfg.Peers > 1, peer.ReachOf(l.Addrs)
	lines := []string{"or, with the address of any peer: shoal join " + l.Invitation() + " --via HOST:PORT"}
	if short := in.live.ShortLink(); short != "" {
		lines[0] = "or, for short: shoal join " + short
	}
	if in.cfg.LAN != "" {
		lines = append(lines, "or, on this network: shoal join --lan "+in.cfg.LAN)
	}
	lines = append(lines, in.pages(l, waits && in.d.width() > 0)...)
	lines = append(lines, in.volunteers(l)...)
	if advice := contact.Advice(l.Addrs); waits && advice != "" && reach > peer.ThisMachine {
		lines = append(lines, withFlags(advice))
	}
	if in.cfg.Relay != "" && l.Token == "" {
		lines = append(lines, withoutToken)
	}
	in.d.Link(link, append(lines, linkWarning, in.self)...)
	if waits && len(in.cfg.Listen)+len(in.cfg.Announce) == 0 && reach == peer.ThisMachine {
		fmt.Fprintln(in.stderr,
			"shoal: this machine has no network address that others can reach: only processes on this machine can join")
	}
}

func (in *invitation) joined(link string) {
	l, _ := peer.ParseLink(link) // this peer made it
	in.d.Line("others can join through this peer, too: shoal join %s", link)
	for _, line := range slices.Concat(in.pages(l, false), in.volunteers(l), []string{linkWarning}) {
		in.d.Line("%s", line)
	}
}

// pages returns lines with the addresses that a browser can open. The page's server knows the link, so they need only
// its code.
func (in *invitation) pages(l peer.Link, withQR bool) (lines []string) {
	if in.site == nil {
		return nil
	}
	list := in.site.Addresses()
	for _, address := range list[:min(len(list), maxPageAddresses)] {
		lines = append(lines, "or in a browser: "+address+"#"+l.Code())
	}
	phone, remote := forPhone(list)
	lines = append(lines, "to watch only:   "+phone+"#"+l.For(peer.Watcher).Code())
	if withQR && remote {
		lines = append(append(lines, "to join from a phone on this network:"), qrLines(phone+"#"+l.Code())...)
	}
	return lines
}

// volunteers returns lines with the ways to join as a volunteer, if the run takes any.
func (in *invitation) volunteers(l peer.Link) []string {
	trust, admitted := trustOf(in.live)
	if !admitted {
		return nil
	}
	l = l.For(peer.Volunteer)
	lines := []string{"for volunteers: shoal join " + l.String()}
	if in.site != nil {
		address, _ := forPhone(in.site.Addresses())
		lines = append(lines, "for volunteers' browsers: "+address+"#"+l.Code())
	}
	return append(lines, "volunteers read the data and the model, and have no vote; "+checks(trust))
}

// trustOf returns the run's trust section, and whether it admits volunteers.
func trustOf(live *shoal.Live) (trust runfile.Trust, admitted bool) {
	if islands := live.Status().Islands; islands != nil {
		trust.Volunteers = islands.Volunteers
	}
	_, admitted = trust.Checked()
	return trust, admitted
}

// checks says how volunteers' results are checked.
func checks(trust runfile.Trust) string {
	switch share, _ := trust.Checked(); share {
	case 0:
		return "their results are not checked"
	case 1:
		return "each of their islands is computed twice"
	default:
		return fmt.Sprintf("%.3g%% of their islands are computed twice", 100*share)
	}
}

// forPhone returns the first IPv4 address of a page that another device can open. If there is none, it returns the
// first address and false.
func forPhone(addresses []string) (address string, remote bool) {
	for _, text := range addresses {
		u, err := url.Parse(text)
		if err != nil {
			continue
		}
		if ip, err := netip.ParseAddr(u.Hostname()); err == nil && ip.Is4() && !ip.IsLoopback() {
			return text, true
		}
	}
	return addresses[0], false
}

// qrLines draws text as a QR code, two modules to a character. It sets the colours, because scanners expect dark on
// light.
func qrLines(text string) (lines []string) {
	const quiet = 2 // modules of margin
	code, err := qr.Encode(text, qr.L)
	if err != nil { // only if text is too long
		return nil
	}
	blocks := map[[2]bool]string{{false, false}: " ", {true, false}: "▀", {false, true}: "▄", {true, true}: "█"}
	for y := -quiet; y < code.Size+quiet; y += 2 {
		var line strings.Builder
		for x := -quiet; x < code.Size+quiet; x++ {
			line.WriteString(blocks[[2]bool{code.Black(x, y), code.Black(x, y+1)}])
		}
		lines = append(lines, "\x1b[30;107m"+line.String()+"\x1b[0m")
	}
	return lines
}
