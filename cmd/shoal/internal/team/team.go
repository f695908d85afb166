package team

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"shoal/internal/durable"
	"shoal/peer"
)

const (
	teamFile = "team.json"
	keyFile  = "key"

	// None, as the Relay or the Announce of a Place, removes the earlier one.
	None = "none"

	maxHosts = 8 // of this machine, in a link
)

// ErrNoTeam is returned by Open before the first Invite.
var ErrNoTeam = errors.New("you have no team yet: `shoal invite --team` makes one, and prints its link")

// Team is what the owner keeps beside the team's key.
type Team struct {
	Owner  string `json:"owner"` // the key's peer id
	Secret string `json:"secret"`
	Place
}

// Place says where lenders find the owner.
type Place struct {
	Listen   string `json:"listen"`             // host:port; the host may be empty
	Announce string `json:"announce,omitempty"` // host:port, as others dial it
	Relay    string `json:"relay,omitempty"`    // as `shoal relay` prints it
}

// Open reads the team in a folder.
func Open(dir string) (t Team, err error) {
	file := filepath.Join(dir, teamFile)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return t, ErrNoTeam
	} else if err != nil {
		return t, err
	}
	if json.Unmarshal(text, &t) != nil || t.Secret == "" || t.check() != nil || t.Link().String() == "" {
		return Team{}, fmt.Errorf("%s is damaged: `shoal invite --team --new-links` replaces it", file)
	}
	return t, nil
}

// Invite returns the team in a folder, and makes one if there is none. The fields that are set in place replace the
// stored ones. renew ends all earlier links. The key stays, so that their holders can be told.
func Invite(ctx context.Context, dir string, place Place, renew bool) (Team, error) {
	t, err := Open(dir)
	if err != nil && !renew && !errors.Is(err, ErrNoTeam) {
		return t, err
	}
	if renew || t.Secret == "" {
		t.Secret = peer.NewSecret()
	}
	t.Place = Place{cmp.Or(place.Listen, t.Listen, ":0"), replace(t.Announce, place.Announce),
		replace(t.Relay, place.Relay)}
	if err := t.check(); err != nil {
		return t, err
	}
	if _, port, _ := net.SplitHostPort(place.Announce); place.Listen == "" && port != "" { // as for a run
		host, _, _ := net.SplitHostPort(t.Listen)
		t.Listen = net.JoinHostPort(host, port)
	}
	if t.Listen, err = withPort(t.Listen); err != nil {
		return t, fmt.Errorf("--listen: %w", err)
	}
	if place.Relay != "" && t.Relay != "" {
		if err := tryRelay(ctx, t.Relay); err != nil {
			return t, fmt.Errorf("--relay: %w", err)
		}
	}
	h, err := peer.New(ctx, peer.Config{Identity: filepath.Join(dir, keyFile), Listen: onlyDials})
	if err == nil {
		t.Owner = h.Self()
		h.Close()
	} else if !errors.Is(err, peer.ErrIdentityInUse) || t.Owner == "" { // else a run is announced with it
		return t, err
	}
	if t.Link().String() == "" {
		return t, errors.New("these addresses are too long for a link: use shorter host names")
	}
	text, _ := json.MarshalIndent(t, "", "  ") // strings can't fail
	return t, durable.Write(filepath.Join(dir, teamFile), append(text, '\n'), 0o600)
}

func replace(old, given string) string {
	if given == None {
		return ""
	}
	return cmp.Or(given, old)
}

func (p Place) check() error {
	hostPort := func(text string, check func(string) error) error {
		if _, _, err := net.SplitHostPort(text); err != nil {
			return fmt.Errorf("%.100q is not allowed here, use host:port", text)
		}
		return check(text)
	}
	if err := hostPort(p.Listen, peer.CheckListen); err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if err := hostPort(p.Announce, peer.CheckAnnounce); err != nil && p.Announce != "" {
		return fmt.Errorf("--announce: %w", err)
	}
	_, addr, err := peer.CutCode(p.Relay)
	if err == nil && p.Relay != "" {
		err = hostPort(addr, peer.CheckAnnounce)
	}
	if err != nil {
		return fmt.Errorf("--relay: %w", err)
	}
	return nil
}

// withPort replaces port 0 by one that is free. It lies below the ports that systems hand out, because it is unused
// between runs, and must still be free for the next.
func withPort(listen string) (_ string, err error) {
	host, port, _ := net.SplitHostPort(listen)
	if port != "0" {
		return listen, nil
	}
	for range 20 {
		var l net.Listener
		listen = net.JoinHostPort(host, strconv.Itoa(20000+rand.IntN(10000)))
		if l, err = net.Listen("tcp", listen); err == nil {
			return listen, l.Close()
		}
	}
	return "", err
}

// tryRelay finds a mistyped address or token before the link is sent around.
func tryRelay(ctx context.Context, relay string) error {
	h, err := peer.New(ctx, peer.Config{Listen: onlyDials})
	if err != nil {
		return err
	}
	defer h.Close()
	token, addr, _ := peer.CutCode(relay)
	h.Use(peer.Link{Token: token})
	return h.Meet(ctx, addr, token)
}

// Link returns the team's link, with this machine's present addresses.
func (t Team) Link() Link {
	l := Link{Owner: t.Owner, Secret: t.Secret}
	_, l.Relay, _ = peer.CutCode(t.Relay)
	if host, port, err := net.SplitHostPort(t.Announce); err == nil {
		l.Addrs = append(l.Addrs, tcpAddr(host, port))
	}
	host, port, _ := net.SplitHostPort(t.Listen)
	for _, h := range hostsOf(host) {
		l.Addrs = append(l.Addrs, tcpAddr(h, port))
	}
	return l
}

// hostsOf returns the addresses that listening on a host covers, with IPv4 first and loopback last.
func hostsOf(listen string) (hosts []string) {
	if ip, err := netip.ParseAddr(listen); listen != "" && (err != nil || !ip.IsUnspecified()) {
		return []string{listen}
	}
	var own []netip.Addr
	all, _ := net.InterfaceAddrs() // without them, loopback and the relay are left
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			own = append(own, p.Addr())
		}
	}
	slices.SortFunc(own, netip.Addr.Compare)
	for _, ip := range own[:min(len(own), maxHosts)] {
		hosts = append(hosts, ip.String())
	}
	return append(hosts, "127.0.0.1")
}

// tcpAddr returns the multiaddr of a TCP port.
func tcpAddr(host, port string) string {
	kind := "dns"
	if host == "localhost" {
		kind, host = "ip4", "127.0.0.1"
	} else if ip, err := netip.ParseAddr(host); err == nil && ip.Is4() {
		kind = "ip4"
	} else if err == nil {
		kind = "ip6"
	}
	return "/" + kind + "/" + host + "/tcp/" + port
}
