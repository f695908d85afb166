//go:build !js

package peer

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// hidden returns a host that has a place at each relay and never connects directly, as if its router allowed no holes.
func hidden(t *testing.T, l Link, relays ...*Host) *Host {
	t.Helper()
	h := newTestHost(t, Config{})
	h.host.RemoveStreamHandler(punchProtocol)
	serve(h, echo)
	h.Use(l)
	for _, r := range relays {
		if err := h.Meet(testContext(t), r.Addrs()[0], l.Token); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

// through opens a stream to a peer by its meeting points alone. It doesn't wait for a direct connection.
func through(t *testing.T, from, to *Host) (net.Conn, error) {
	_, points := splitAddrs(to.addrs())
	conn, err := from.dial(testContext(t), to.host.ID(), points)
	if err != nil {
		return nil, err
	}
	s, err := from.newStream(testContext(t), conn, testProto)
	return &streamConn{s: s, host: from}, err
}

// echoed returns how many of n bytes come back.
func echoed(t *testing.T, from, to *Host, n int64) int64 {
	t.Helper()
	c, err := through(t, from, to)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patient))
	go c.Write(make([]byte, n)) // fails if the relay cuts it off
	got, _ := io.CopyN(io.Discard, c, n)
	return got
}

func TestWhomRelayCarries(t *testing.T) {
	const bytes, strangers = 1 << 20, 128 << 10
	relay := newTestHost(t, Config{Public: true, Carry: 1e9})
	introducer := newTestHost(t, Config{Public: true, Carry: -1})
	member, run := newTestHost(t, Config{}), Link{Secret: NewSecret()}
	member.Use(run)
	token := Link{Token: relay.Token()}
	for _, tc := range []struct {
		name    string
		relay   *Host
		a, b    Link
		carried bool
	}{
		{"both have the token", relay, token, token, true},
		{"only the target has it", relay, Link{}, token, false},
		{"only the dialler has it", relay, token, Link{}, false},
		{"the relay only introduces", introducer, Link{Secret: introducer.Token()}, Link{Secret: introducer.Token()}, false},
		{"both know the member's run", member, run, run, true},
		{"one knows another run", member, Link{Secret: NewSecret()}, run, false},
	} {
		got := echoed(t, hidden(t, tc.a, tc.relay), hidden(t, tc.b, tc.relay), bytes)
		if tc.carried && got != bytes || !tc.carried && got > strangers {
			t.Errorf("%s: %d bytes came back", tc.name, got)
		}
	}
	_, err := through(t, hidden(t, Link{}, member), hidden(t, Link{}, member))
	refuse(t, err, ErrNotMet)

	h, wrong := newTestHost(t, Config{}), introducer.Token()
	h.Use(Link{Token: wrong})
	refuse(t, h.Meet(testContext(t), relay.Addrs()[0], wrong), ErrWrongToken)
}

// A relay is never faster than its limit. It may be slower on a busy machine.
func TestCarryLimit(t *testing.T) {
	const rate, bytes = 2e6, 256 << 10
	relay := newTestHost(t, Config{Public: true, Carry: rate})
	l := Link{Token: relay.Token()}
	a, b := hidden(t, l, relay), hidden(t, l, relay)
	begin := time.Now()
	if got, took := echoed(t, a, b, bytes), time.Since(begin).Seconds(); got != bytes || took < 0.9*2*bytes/rate {
		t.Errorf("%d bytes went there and back in %.2f s", got, took)
	}
	begin = time.Now()
	if err := relay.Carry(t.Context(), bytes); err != nil || time.Since(begin).Seconds() < 0.9*bytes/rate {
		t.Errorf("bytes outside a circuit passed in %v: %v", time.Since(begin), err)
	}
}

// The relay can't read what it carries: the connection is authenticated and encrypted between its ends.
func TestCircuitIsPrivate(t *testing.T) {
	relay := newTestHost(t, Config{Public: true})
	a, b := hidden(t, Link{}, relay), hidden(t, Link{}, relay)
	echoed(t, a, b, 1)
	c := a.best(b.host.ID())
	if !throughCircuit(c) || !c.RemotePublicKey().Equals(b.identity.key.GetPublic()) {
		t.Errorf("connected to %s by %s", c.RemotePeer(), c.RemoteMultiaddr())
	}
	if got := a.Path(b.Self()); got != (Path{Connected: true, Carrier: relay.Self(), Limited: true}) {
		t.Errorf("path %+v", got)
	}
}

// A member reports a peer's death to those who reach that peer only through it. A stranger's word doesn't count.
func TestDeathBehindCarrier(t *testing.T) {
	member, run := newTestHost(t, Config{}), Link{Secret: NewSecret()}
	member.Use(run)
	a, b := hidden(t, run, member), hidden(t, run, member)
	open(t, member, b).Close()
	gone := make(chan string, 1)
	member.OnDisconnect(func(id string) { gone <- id })
	id, addrs := b.Self(), slices.DeleteFunc(b.addrs(), func(a ma.Multiaddr) bool { return !isCircuit(a) })
	member.host.Peerstore().AddAddrs(b.host.ID(), b.listening(), time.Hour)
	b.Close()
	receive(t, gone)
	if _, err := a.Open(testContext(t), id, texts(addrs), testProto); errors.Is(err, ErrRefused) {
		t.Errorf("a stranger was believed: %v", err)
	}
	a.RelayFor(func(peer string) bool { return peer == member.Self() })
	_, err := a.Open(testContext(t), id, texts(addrs), testProto)
	refuse(t, err, ErrRefused, "says peer")
}

// Pairs spread over the relays in proportion to their room, and avoid those that are full or limited.
func TestOffers(t *testing.T) {
	relays := map[peer.ID]probeAnswer{
		"small": {Carries: true, Room: 1}, "large": {Carries: true, Room: 3},
		"full": {Carries: true, Full: true, Room: 100}, "limited": {Room: 100},
	}
	chosen := map[peer.ID]int{}
	for i := range 1000 {
		var offers []offer
		for relay, a := range relays {
			offers = append(offers, offer{a, relay, draw(relay, "a", peer.ID(rune(i)))})
		}
		chosen[slices.MinFunc(offers, offer.compare).relay]++
	}
	if len(chosen) != 2 || chosen["large"] < 700 || chosen["large"] > 800 {
		t.Errorf("chosen: %v", chosen)
	}
}

func TestFindCode(t *testing.T) {
	relay := newTestHost(t, Config{Public: true})
	l := Link{Run: NewSecret(), Secret: NewSecret()}
	member, joiner := hidden(t, l, relay), newTestHost(t, Config{})
	_, err := joiner.FindCode(testContext(t), l.Code(), relay.Addrs()[0])
	refuse(t, err, ErrRunNotFound)
	if err := member.ProvideRun(l); err != nil {
		t.Fatal(err)
	}
	if _, err := member.checkIn(testContext(t), member.direct(relay.host.ID()),
		checkInRequest{Deposit: member.deposit()}); err != nil {
		t.Fatal(err)
	}
	code, at, err := CutCode(member.Short())
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{at, advertised(member.listening(), nil)[0].String()} {
		got, err := joiner.FindCode(testContext(t), code, at)
		if err != nil || got.Peer != member.Self() || got.Secret != l.Secret {
			t.Errorf("at %s: %+v, %v", at, got, err)
		}
	}
	_, err = joiner.FindCode(testContext(t), l.For(Watcher).Code(), at)
	refuse(t, err, ErrRunNotFound)
}
