package cli

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"rsc.io/qr"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/internal/contact"
	"shoal/peer"
	"shoal/runfile"
	"shoal/swarm"
)

const whoeverJoins = "anyone who joins can read the data and the model"

// linkWarning is printed with every link. It follows the link, because scripts read that from the first line.
const linkWarning = "before you share the link: " + whoeverJoins

const withoutToken = "without a token the relay only introduces peers, so browsers and homes with strict " +
	"routers can't join; `shoal relay --carry 20Mbit` prints a token"

// maxPageAddresses limits how many of the page's addresses are printed.
const maxPageAddresses = 4

// invitation tells the user how others can join through this peer. A terminal gets one link, which stays on the screen.
// A pipe gets all of them, one to a line.
type invitation struct {
	d      *display
	stderr io.Writer
	cfg    *shoal.Config
	site   *pageSite
	live   *shoal.Live
	self   string      // the line that names this peer
	open   atomic.Bool // others can join through this peer
}

// newInvitation sets the callbacks of cfg that print links. A cluster's peers print none, because the scheduler's logs
// are no place for a secret.
func newInvitation(d *display, stderr io.Writer, cfg *shoal.Config, obs *observers) *invitation {
	in := &invitation{d: d, stderr: stderr, cfg: cfg}
	starts := cfg.RunFile != nil && cfg.Cluster == nil
	d.linkDue, obs.invitation = starts, in
	cfg.OnSelf = func(id string) {
		if in.self = "this is peer " + swarm.Short(id); !d.linkDue {
			d.Line("%s", in.self)
		}
	}
	obs.add(func(l *shoal.Live) { in.live = l })
	if starts {
		cfg.OnLink = in.started
	}
	cfg.OnOwnLink = func(link string) {
		if in.open.Store(true); !starts && cfg.Cluster == nil {
			in.joined(link)
		}
	}
	return in
}

// ways returns the ways to join that belong to this peer's link.
func (in *invitation) ways(link string) ways {
	trust, _ := trustOf(in.live)
	w := ways{Link: link, Short: in.live.ShortLink(), LAN: in.cfg.LAN, Volunteers: trust.Volunteers}
	if server := in.site.server; server != nil {
		w.Pages, w.OnlyWatch = server.Addresses(), server.OnlyWatches()
	}
	if address := in.site.public.Load(); address != nil {
		w.Pages, w.OnlyWatch = append([]string{*address}, w.Pages...), false
	}
	return w
}

func (in *invitation) started(link string) {
	in.open.Store(true)
	w := in.ways(link)
	l := w.link(peer.Member)
	waits, reach := in.cfg.Peers > 1, peer.ReachOf(l.Addrs)
	var notes []string
	if advice := contact.Advice(l.Addrs); waits && advice != "" && reach > peer.ThisMachine {
		notes = append(notes, withFlags(advice))
	}
	if in.cfg.Relay != "" && l.Token == "" {
		notes = append(notes, withoutToken)
	}
	if waits && len(in.cfg.Listen)+len(in.cfg.Announce) == 0 && reach == peer.ThisMachine {
		fmt.Fprintln(in.stderr,
			"shoal: this machine has no network address that others can reach: only processes on this machine can join")
	}
	if in.d.width() == 0 {
		in.d.Link(slices.Concat(w.all(), notes, []string{linkWarning, in.self})...)
		return
	}
	in.d.Link(in.self)
	for _, note := range notes {
		in.d.Notice(note)
	}
	in.d.Pin(w.pinned())
}

func (in *invitation) joined(link string) {
	switch w := in.ways(link); {
	case in.d.width() == 0:
		in.d.Line("others can join through this peer, too: shoal join %s", link)
		for _, line := range slices.Concat(w.pages(), w.volunteers(), []string{linkWarning}) {
			in.d.Line("%s", line)
		}
	case in.site.server != nil: // the user has asked for a page, and so wants to invite others
		in.d.Pin(w.pinned())
	default:
		in.d.Line("others can join through this peer, too: `shoal invite` shows how")
	}
}

// inviting is a run that answers `shoal invite`.
type inviting struct {
	localapi.Source
	in *invitation // may be nil
}

func (i inviting) Invitation() (localapi.Invitation, error) {
	if i.in == nil || !i.in.open.Load() {
		return localapi.Invitation{}, localapi.ErrNoInvitation
	}
	return localapi.Invitation(i.in.ways(i.in.live.About().Link)), nil // the addresses may have changed since the start
}

// ways formats the ways to join a run.
type ways localapi.Invitation

func (w ways) link(role peer.Role) peer.Link {
	l, _ := peer.ParseLink(w.Link) // a peer of this user has made it
	return l.For(role)
}

// guest returns the role that the run is offered in. A run that takes volunteers is shown to strangers, who must not
// get the members' link.
func (w ways) guest() peer.Role {
	if _, admitted := (runfile.Trust{Volunteers: w.Volunteers}).Checked(); admitted {
		return peer.Volunteer
	}
	return peer.Member
}

// page returns a role's address for browsers, or "". The page's server knows the link, so it needs only its code.
func (w ways) page(role peer.Role) string {
	if len(w.Pages) == 0 {
		return ""
	}
	address, _ := forPhone(w.Pages)
	return address + "#" + w.link(role).Code()
}

// best returns the one link to send to somebody, and says who can use it. That is the page's address, which
// `shoal join` takes too, unless the run can be reached from further away than its page.
func (w ways) best(role peer.Role) (link, use string) {
	l, address := w.link(role), w.page(role)
	run, site := peer.ReachOf(l.Addrs), pageReach(address)
	switch {
	case role == peer.Watcher:
		return address, "for browsers" + usableFrom[site]
	case address != "" && (site >= run || site == peer.ThisNetwork && run == peer.OverIPv6):
		if w.OnlyWatch {
			return address, "for `shoal join`" + usableFrom[site] + ", or to watch"
		}
		return address, "for browsers and `shoal join`" + usableFrom[site]
	case role == peer.Member && w.Short != "":
		return w.Short, "for `shoal join`"
	}
	return l.String(), "for `shoal join`" + usableFrom[run]
}

var usableFrom = map[peer.Reach]string{
	peer.ThisMachine: " on this machine", peer.ThisNetwork: " in this network", peer.OverIPv6: " over IPv6",
}

// pinned returns the lines that stay on the screen during a run.
func (w ways) pinned() []string {
	link, use := w.best(w.guest())
	label := "invite"
	if w.guest() == peer.Volunteer {
		label = "volunteers"
	}
	return []string{"", labeled(label, link), labeled("", use+"; more: `shoal invite`"), labeled("", whoeverJoins)}
}

// labeled puts text into the column of a run's results.
func labeled(label, text string) string { return fmt.Sprintf("%-12s%s", label, text) }

// all returns every way to join. Scripts read these lines, and take the first one for the link.
func (w ways) all() []string { return slices.Concat(w.members(), w.pages(), w.volunteers()) }

// members returns lines with the ways in which a member's program can join.
func (w ways) members() []string {
	lines := []string{w.Link,
		"or, with the address of any peer: shoal join " + w.link(peer.Member).Invitation() + " --via HOST:PORT"}
	if w.Short != "" {
		lines[1] = "or, for short: shoal join " + w.Short
	}
	if w.LAN != "" {
		lines = append(lines, "or, on this network: shoal join --lan "+w.LAN)
	}
	return lines
}

// browsers returns lines with the addresses at which a role can open the page.
func (w ways) browsers(role peer.Role) (lines []string) {
	for _, address := range w.Pages[:min(len(w.Pages), maxPageAddresses)] {
		lines = append(lines, "or in a browser: "+address+"#"+w.link(role).Code())
	}
	return lines
}

// pages returns lines with the page's addresses for members and watchers.
func (w ways) pages() []string {
	if len(w.Pages) == 0 {
		return nil
	}
	return append(w.browsers(peer.Member), "to watch only:   "+w.page(peer.Watcher))
}

// volunteers returns lines with the ways to join as a volunteer, if the run takes any.
func (w ways) volunteers() []string {
	if w.guest() != peer.Volunteer {
		return nil
	}
	lines := []string{"for volunteers: shoal join " + w.link(peer.Volunteer).String()}
	if address := w.page(peer.Volunteer); address != "" {
		lines = append(lines, "for volunteers' browsers: "+address)
	}
	return append(lines,
		"volunteers read the data and the model, and have no vote; "+checks(runfile.Trust{Volunteers: w.Volunteers}))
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

// forPhone returns the address of a page that the most devices can open: a public one, or else the first IPv4 address
// in this network. If there is neither, it returns the first address and false.
func forPhone(addresses []string) (address string, remote bool) {
	if i := slices.IndexFunc(addresses, func(a string) bool { return pageReach(a) == peer.Anywhere }); i >= 0 {
		return addresses[i], true
	}
	for _, a := range addresses {
		if pageReach(a) == peer.ThisNetwork && !strings.Contains(a, "[") {
			return a, true
		}
	}
	return addresses[0], false
}

// pageReach says from where a page's address can be opened.
func pageReach(address string) peer.Reach {
	u, err := url.Parse(address)
	if err != nil {
		return peer.ThisMachine
	}
	return peer.ReachOf([]string{"/dns/" + u.Hostname() + "/tcp/80"}) // /dns takes IP addresses too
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
