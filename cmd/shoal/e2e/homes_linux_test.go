package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/swarm"
	"shoal/testnet"
)

// strangerBytes is what a relay carries for peers without its token.
const strangerBytes = 128 << 10

func readReport(t *testing.T, dir string) *shoal.Report {
	t.Helper()
	r := new(shoal.Report)
	text, err := os.ReadFile(filepath.Join(dir, "report.json"))
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// carriedBy stops a relay and returns how many bytes it says it has carried.
func carriedBy(t *testing.T, relay *program) float64 {
	t.Helper()
	relay.cmd.Process.Signal(syscall.SIGTERM)
	if code := relay.end(t, patient); code != exitOK {
		t.Errorf("the relay: exit code %d, stderr %q", code, relay.stderr)
	}
	lines := relay.said()
	_, amount, _ := strings.Cut(lines[len(lines)-1], "between them, ")
	var size float64
	var unit string
	_, err := fmt.Sscanf(amount, "%f %s carried so far", &size, &unit)
	power := slices.Index([]string{"B", "KiB", "MiB", "GiB"}, unit)
	if err != nil || power < 0 {
		t.Fatalf("%q: %v", lines, err)
	}
	return math.Ldexp(size, 10*power)
}

// twoHomes trains between sites 1 and 2, which meet at a relay at site 0. It returns whether the connection was direct.
func twoHomes(t *testing.T, n *internet, limit time.Duration, relayFlags ...string) (direct bool) {
	t.Helper()
	const steps = 40
	hash, dir := undisturbed(t, steps), t.TempDir()
	relay, at := n.relay(0, relayFlags...)
	up := n.start(1, "up", writeRun(t, smallRun(steps)), "--peers", "2", "--relay", at, "--report", dir, "--page", "none")
	link := up.line(t, "shoal:")
	begin := time.Now()
	join := n.start(2, "join", link)
	join.line(t, "step 1/")
	inTime(t, "step 1", begin, limit)
	ends(t, hash, up, join)
	carried, r := carriedBy(t, relay), readReport(t, dir)
	t.Logf("the relay carried %.0f bytes; the joiner sent %d", carried, r.Peers[1].BytesSent)
	if direct = r.Peers[0].CarriedPeers+r.Peers[1].CarriedPeers == 0; direct != (carried < strangerBytes) {
		t.Errorf("direct: %v, but the relay carried %.0f bytes", direct, carried)
	}
	return direct
}

// Two homes meet at a relay that carries nothing, and train over a direct connection.
func TestHomesMeet(t *testing.T) {
	timed(t)
	if !twoHomes(t, newInternet(t, public, portwise, portwise), 5*time.Second) {
		t.Error("the connection is not direct")
	}
}

func TestHomesMeetDespiteLoss(t *testing.T) {
	tier.NeedLong(t)
	timed(t)
	if !twoHomes(t, newLossyInternet(t, public, portwise, portwise), 10*time.Second) {
		t.Error("the connection is not direct")
	}
}

// Routers that allow no direct IPv4 connection don't matter if both homes have IPv6.
func TestHomesMeetOverIPv6(t *testing.T) {
	timed(t)
	n := newInternet(t, public, symmetric, symmetric)
	n.addIPv6(1)
	n.addIPv6(2)
	if !twoHomes(t, n, 5*time.Second) {
		t.Error("the connection is not direct")
	}
}

// All pairs of routers train to the same hash, and those that can connect directly do.
func TestPairsOfRouters(t *testing.T) {
	tier.NeedLong(t)
	timed(t)
	kinds := []site{cone, portwise, symmetric}
	for _, a := range kinds {
		for _, b := range kinds {
			t.Run(string(a+"-"+b), func(t *testing.T) {
				can, limit := a == cone || b == cone || a == portwise && b == portwise, 5*time.Second
				if can {
					limit = 3 * time.Second
				}
				if direct := twoHomes(t, newInternet(t, public, a, b), limit, "--carry", "1Gbit"); direct != can {
					t.Errorf("direct: %v, want %v", direct, can)
				}
			})
		}
	}
}

func carrierOf(s *shoal.Status) string {
	for _, m := range s.Members {
		if m.Carrier != "" {
			return m.Carrier
		}
	}
	return ""
}

// A relay carries what the routers don't let through. The streams move once a direct connection becomes possible. The
// joiner knows only the short form of the link.
func TestCarriedHomes(t *testing.T) {
	timed(t)
	n := newInternet(t, public, portwise, symmetric)
	_, at := n.relay(0, "--carry", "100Mbit")
	up := n.start(1, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--relay", at, "--slow=20", "--page", "none")
	_, short, _ := strings.Cut(up.says(t, "for short"), "shoal join ")
	begin := time.Now()
	join := n.start(2, "join", short, "--slow=20")
	join.line(t, "step 1/")
	inTime(t, "step 1", begin, 5*time.Second)
	var text bytes.Buffer
	if join.status(t).Write(&text); !strings.Contains(text.String(), "carried by the relay …") {
		t.Errorf("status:\n%s", &text)
	}
	up.says(t, "no direct connection to 1 of 1 other peers")

	n.nft(1, `add rule inet home inbound iifname "shoal0" meta l4proto udp dnat ip to `+homeIP)
	n.ip("-n", n.machines[1], "addr", "add", "192.168.1.11/24", "dev", "shoal0") // a new address prompts a new try
	for _, p := range []*program{up, join} {
		p.until(t, "the connection is direct", func(s *shoal.Status) bool { return carrierOf(s) == "" })
		if s := p.after(t, 10); len(s.Faults) > 0 || s.View != 1 {
			t.Errorf("view %d, faults %+v", s.View, s.Faults)
		}
	}
}

// If nobody carries, the joiner is told what to do. A member with a public address then lets it in by the same link.
func TestHomesWithoutCarrier(t *testing.T) {
	parallel(t)
	const steps = 10
	n := newInternet(t, public, portwise, symmetric, public)
	relay, at := n.relay(0)
	up := n.start(1, "up", writeRun(t, smallRun(steps)), "--peers", "3", "--relay", at, "--page", "none")
	link := up.line(t, "shoal:")
	n.start(2, "join", link).refused(t, "`shoal relay --carry 20Mbit`")
	member := n.start(3, "join", link)
	up.line(t, "2 of 3 peers")
	ends(t, undisturbed(t, steps), n.start(2, "join", link), up, member)
	if carried := carriedBy(t, relay); carried >= strangerBytes {
		t.Errorf("the relay carried %.0f bytes", carried)
	}
}

// A member whose carrier stops carrying ends with the reason, instead of joining and being lost over and over.
func TestCarrierIsGoneForGood(t *testing.T) {
	parallel(t)
	n, key := newInternet(t, public, portwise, symmetric), "--identity="+filepath.Join(t.TempDir(), "key")
	relay, at := n.relay(0, key, "--carry", "100Mbit")
	up := n.start(1, "up", writeRun(t, smallRun(1_000_000)), "--peers", "2", "--relay", at, "--slow=20", "--page", "none")
	join := n.start(2, "join", up.line(t, "shoal:"), "--slow=20")
	up.until(t, "there are backups", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
	carriedBy(t, relay)
	up.says(t, "no relay or public member answers")
	n.relay(0, key)
	up.says(t, "can connect to this one again")
	join.refused(t, "its relay doesn't carry for it")
}

// Flags that are easy to get wrong either work or are explained.
func TestAddressFlags(t *testing.T) {
	parallel(t)
	n, run := newInternet(t, public, cone, portwise), writeRun(t, smallRun(6))
	at := outerIP(1) + ":4001"
	n.start(2, "join", "aaaa-bbbb-cccc-dddd@"+at).refused(t, "nothing answers at "+at+": check")
	n.start(1, "up", run, "--relay", at, "--relay", at).refused(t, "a peer takes one relay")
	up := n.start(1, "up", run, "--peers", "2", "--announce", at, "--page", "none") // without --listen
	n.nft(1, `add rule inet home inbound iifname "shoal0" tcp dport 4001 dnat ip to `+homeIP)
	_, short, _ := strings.Cut(up.says(t, "for short"), "shoal join ")
	ends(t, undisturbed(t, 6), n.start(2, "join", short), up)

	_, at = n.relay(0)
	n.start(1, "up", run, "--peers", "2", "--relay", at, "--page", "none").says(t, "without a token the relay only")
}

// aroundPublic starts a run at the public site 0, and lets all other sites join it.
func aroundPublic(t *testing.T, n *internet, run *shoal.RunFile, flags ...string) []*program {
	t.Helper()
	all := []*program{n.start(0, append([]string{"up", writeRun(t, run), "--peers", fmt.Sprint(len(n.machines)),
		"--cores", "1", "--page", "none"}, flags...)...)}
	link := all[0].line(t, "shoal:")
	for i := 1; i < len(n.machines); i++ {
		all = append(all, n.start(i, append([]string{"join", link, "--cores", "1"}, flags...)...))
	}
	return all
}

// The homes continue when the public member through which they met is killed.
func publicMemberDies(t *testing.T, n *internet, limit time.Duration) {
	all := aroundPublic(t, n, smallRun(1_000_000), "--slow=20")
	all[1].safe(t, 1)
	all[0].cmd.Process.Kill()
	begin := time.Now()
	without := all[1].until(t, "the homes are alone", func(s *shoal.Status) bool { return s.InView() == 2 })
	all[1].until(t, "the next step", func(s *shoal.Status) bool { return s.Step > without.Step })
	inTime(t, "the next step", begin, limit)
	if s := all[2].after(t, 5); len(s.Faults) != 1 {
		t.Errorf("faults %+v", s.Faults)
	}
}

func TestPublicMemberDies(t *testing.T) {
	timed(t)
	publicMemberDies(t, newInternet(t, public, portwise, portwise), 5*time.Second)
}

func TestPublicMemberDiesDespiteLoss(t *testing.T) {
	tier.NeedLong(t)
	timed(t)
	publicMemberDies(t, newLossyInternet(t, public, portwise, portwise), 10*time.Second)
}

// The relay's death costs no step, and a public member takes its place in the links. When the relay is back, the first
// link works again.
func TestRunOutlivesRelay(t *testing.T) {
	parallel(t)
	n := newInternet(t, public, portwise, portwise, public, portwise, portwise)
	relay, at := n.relay(0)
	up := n.start(1, "up", writeRun(t, smallRun(1_000_000)), "--peers", "3", "--relay", at, "--slow=20", "--page", "none")
	first := up.line(t, "shoal:")
	n.start(3, "join", first, "--slow=20")
	up.line(t, "2 of 3 peers")
	home := n.start(2, "join", first, "--slow=20")
	_, second, _ := strings.Cut(home.says(t, "others can join through this peer"), "shoal join ")
	before := up.safe(t, 1)
	relay.cmd.Process.Kill()
	if s := up.after(t, 30); s.View != before.View || len(s.Faults) > 0 {
		t.Errorf("view %d after %d, faults %+v", s.View, before.View, s.Faults)
	}
	n.start(4, "join", second, "--slow=20").line(t, "step ")
	if tier.Long() {
		n.relay(0)
		for deadline := time.Now().Add(patient); n.start(5, "doctor", first).end(t, patient) != exitOK; {
			if time.Now().After(deadline) {
				t.Fatal("the first link doesn't work again")
			}
		}
	}
}

// A public member carries nothing for homes that can connect directly.
func TestPublicMemberCarriesNothing(t *testing.T) {
	tier.NeedLong(t)
	n, run := newInternet(t, public, portwise, portwise), tabsRun(60)
	for _, p := range aroundPublic(t, n, run) {
		p.line(t, "state hash")
	}
	ratio := n.received(0) / min(n.received(1), n.received(2))
	if t.Logf("the public member received %.2f times what a home did", ratio); ratio > 1.2 {
		t.Error("want at most 1.2")
	}
}

// One public member carries for nine homes that can't reach each other. They get smaller shares, and it says that its
// line is the limit.
func TestNineHomes(t *testing.T) {
	tier.NeedLong(t)
	const steps = 400
	n, dir := newInternet(t, append([]site{public}, slices.Repeat([]site{symmetric}, 9)...)...), t.TempDir()
	run := smallRun(steps)
	run.Model.Dim = 32
	hash := runTestnet(t, testnet.Config{RunFile: run, Peers: 1}).StateHash
	all := aroundPublic(t, n, run, "--report", dir)
	s := all[0].until(t, "the public member owns more", func(s *shoal.Status) bool {
		return s.Step > 0 && 2*s.Members[0].Owned > 3*s.Members[9].Owned && s.Relaying.Circuits == 36
	})
	var text bytes.Buffer
	s.Write(&text)
	t.Logf("status:\n%s", &text)
	if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), "line limits the run") {
		t.Error("the status doesn't name the limit")
	}
	ends(t, hash, all...)
	r := readReport(t, dir)
	for _, v := range r.Views {
		if len(v.Members) != 10 {
			t.Errorf("view %+v", v)
		}
	}
	if r.Peers[0].CarriedBytes < r.Peers[0].BytesSent || r.Peers[1].CarriedPeers != 8 {
		t.Errorf("the public member carried %d bytes, and a home had %d carried connections",
			r.Peers[0].CarriedBytes, r.Peers[1].CarriedPeers)
	}
}

// When a member that carries is killed, another one takes over, and nobody else is lost.
func TestCarrierDies(t *testing.T) {
	parallel(t)
	n := newInternet(t, public, public, symmetric, symmetric)
	all := aroundPublic(t, n, smallRun(1_000_000), "--slow=20")
	all[2].safe(t, 1)
	carrier := carrierOf(all[2].after(t, 20))
	i := slices.IndexFunc(all[:2], func(p *program) bool { return p.status(t).Peer == carrier })
	if i < 0 {
		t.Fatalf("the carrier is %q", carrier)
	}
	all[i].cmd.Process.Kill()
	all[2].lost(t, swarm.Short(carrier))
	if s := all[2].after(t, 20); len(s.Faults) != 1 || carrierOf(s) != all[1-i].status(t).Peer {
		t.Errorf("faults %+v, carrier %q", s.Faults, carrierOf(s))
	}
}

// Without a relay, both ends are told at once that the link is for one network only.
func TestHomeWithoutRelay(t *testing.T) {
	timed(t)
	n := newInternet(t, portwise, portwise)
	begin := time.Now()
	up := n.start(0, "up", writeRun(t, smallRun(6)), "--peers", "2")
	link := up.line(t, "shoal:")
	advice := up.says(t, "only in the network that it was made in")
	inTime(t, "up says so", begin, 3*time.Second)
	begin = time.Now()
	join := n.start(1, "join", link)
	join.refused(t, advice)
	inTime(t, "join says so", begin, 3*time.Second)
	if !strings.Contains(advice, "`shoal relay`") || strings.Contains(join.stderr.String(), "is the run over") {
		t.Errorf("join says %q", join.stderr)
	}
}

// A browser's peer reaches a daemon in another home through a relay.
func TestTabReachesHome(t *testing.T) {
	needBrowser(t)
	node := browsertest.NeedNode(t)
	const steps = 20
	n, run := newInternet(t, public, portwise, portwise), smallRun(steps)
	script := nodeFolder(t)
	_, at := n.relay(0, "--carry", "100Mbit")
	dir := t.TempDir()
	up := n.start(1, "up", writeRun(t, run), "--peers", "2", "--relay", at, "--report", dir, "--page", "none")
	tab := startCommand(t, "ip", "netns", "exec", n.machines[2], node, script, up.line(t, "shoal:"))
	ends(t, undisturbed(t, steps), up)
	if p := readReport(t, dir).Peers[1]; tab.end(t, patient) != exitOK || p.Kind != "browser" || p.Samples == 0 {
		t.Errorf("the tab: %+v; stderr %q", p, tab.stderr)
	}
}

// The doctor names each fault within ten seconds.
func TestDoctor(t *testing.T) {
	timed(t)
	n := newInternet(t, public, portwise, portwise, symmetric, noUDP, public, public)
	n.ip("-n", n.machines[5], "link", "set", "shoal0", "down")
	n.ip("-n", n.machines[5], "addr", "flush", "dev", "shoal0")
	_, at := n.relay(0, "--carry", "100Mbit")
	start := func(flags ...string) (*program, string) {
		p := n.start(1, append([]string{"up", writeRun(t, smallRun(6)), "--peers", "3", "--page", "none"}, flags...)...)
		return p, p.line(t, "shoal:")
	}
	_, link := start("--relay", at)
	_, private := start()
	ended, over := start("--relay", at)
	ended.cmd.Process.Kill()
	_, withMember := start("--relay", at)
	n.start(6, "join", withMember).line(t, "2 of 3 peers")
	wrong, err := peer.ParseLink(link)
	if err != nil {
		t.Fatal(err)
	}
	wrong.Secret = peer.NewSecret()
	cases := []struct {
		name, link string
		site, code int
		says       []string
	}{
		{"all is well", link, 2, exitOK, []string{"behind a router", outerIP(2), "same bits", "direct", "=> you can join"}},
		{"no network", link, 5, exitFailed, []string{"! no network", "=> this machine is on no network"}},
		{"UDP blocked", link, 4, exitOK, []string{"UDP is blocked", "carried by"}},
		{"symmetric", withMember, 3, exitOK, []string{"the router is symmetric", "1 of your connections would be carried"}},
		{"symmetric, one observer", link, 3, exitOK, []string{"probably symmetric"}},
		{"private link", private, 2, exitFailed, []string{"its link has no public address", "--relay HOST:PORT"}},
		{"wrong secret", wrong.String(), 2, exitFailed, []string{"! answers, but the link's secret is wrong"}},
		{"run over", over, 2, exitFailed, []string{"! is over", "not at its meeting point"}},
		{"public", link, 6, exitOK, []string{"a public address", "open from outside"}},
	}
	begin := time.Now()
	var doctors []*program
	for _, tc := range cases {
		doctors = append(doctors, n.start(tc.site, "doctor", tc.link))
	}
	for i, tc := range cases {
		code, lines := doctors[i].end(t, patient), doctors[i].said()
		screen := strings.Join(lines, "\n")
		t.Logf("%s:\n%s", tc.name, screen)
		for _, want := range tc.says {
			if !strings.Contains(strings.Join(strings.Fields(screen), " "), want) {
				t.Errorf("%s: it doesn't say %q", tc.name, want)
			}
		}
		if code != tc.code || len(lines) > 24 || doctors[i].stderr.Len() > 0 {
			t.Errorf("%s: exit code %d, %d lines, stderr %q", tc.name, code, len(lines), doctors[i].stderr)
		}
	}
	inTime(t, "all have ended", begin, 10*time.Second)
}

// A site and a volunteer join a run on islands from their homes. The volunteer's router allows no direct connection.
func TestIslandsBetweenHomes(t *testing.T) {
	timed(t)
	run, dir := islandRun(100), t.TempDir()
	run.Trust.Volunteers = "unchecked"
	hash := upAlone(t, run).StateHash
	n := newInternet(t, public, portwise, portwise, symmetric)
	_, at := n.relay(0, "--carry", "100Mbit")
	up := n.start(1, "up", writeRun(t, run), "--peers", "3", "--relay", at, "--report", dir, "--page", "none",
		"--slow=20")
	link, _ := peer.ParseLink(up.line(t, "shoal:"))
	site := n.start(2, "join", link.String(), "--slow=20")
	ends(t, hash, up, site, n.start(3, "join", link.For(peer.Volunteer).String(), "--slow=20"))
	if devices := readReport(t, dir).Islands.Devices; len(devices) != 3 {
		t.Errorf("these computed islands: %+v", devices)
	}
}
