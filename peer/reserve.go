package peer

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
)

const (
	// checkInProtocol follows a reservation. The guest shows its passes, and may leave its link.
	checkInProtocol = "/shoal/check-in/1"

	reserveTimeout = 5 * time.Second
	reserveSoon    = 2 * time.Second // wait before asking again after the first failure; it then doubles
	reserveAgain   = time.Minute     // the longest such wait
)

type checkInRequest struct {
	Passes  [][]byte `json:"passes"`
	Deposit *deposit `json:"deposit,omitempty"`
	Knock   uint16   `json:"knock,omitempty"` // a TCP port of the guest's that the relay should try
}

type checkInAnswer struct {
	Carries bool       `json:"carries"` // the guest's circuits are not limited
	Seen    netip.Addr `json:"seen"`    // the guest's IP address
	Open    bool       `json:"open"`    // the port in Knock accepts connections
	Now     time.Time  `json:"now"`
	Page    string     `json:"page,omitempty"` // the relay's Config.Page, if it carries for the guest
}

// pass proves to one relay that a guest knows a secret: a run's secret, or the relay's token. It is useless to anyone
// else.
func pass(secret string, guest, relay peer.ID) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(h, "shoal pass\x00%s %s", guest, relay)
	return h.Sum(nil)
}

// reservations holds a host's reservations, one at each daemon that it reaches directly. See [Note: circuits].
type reservations struct {
	mu sync.Mutex
	at map[peer.ID]*reservation
}

// A reservation lets others reach this host through a daemon. It ends with the connection that requested it.
type reservation struct {
	conn   network.Conn
	cancel context.CancelFunc
	asked  chan struct{} // closed when the first request has ended

	mu      sync.Mutex
	err     error // why it isn't held
	carries bool
	page    string
}

// Use tells the host which run it belongs to. From then on it shows relays that it knows the link's secrets, carries
// for peers that know the run's secret, and stays in touch with the link's meeting points. Call it before Open.
func (h *Host) Use(l Link) {
	h.run.Store(&l)
	for _, c := range h.host.Network().Conns() { // made while looking for the run, and so without passes
		if h.reservations.end(c) {
			h.reserve(c)
		}
	}
	h.serveRun(l)
}

// reserve asks the daemon at the other end of a direct connection for a reservation, unless it has one already. The
// reservation is renewed until the connection closes.
func (h *Host) reserve(conn network.Conn) *reservation {
	all, id := &h.reservations, conn.RemotePeer()
	all.mu.Lock()
	defer all.mu.Unlock()
	if r := all.at[id]; r != nil && !r.conn.IsClosed() {
		return r
	} else if r != nil {
		r.cancel()
	}
	keeping, cancel := context.WithCancel(h.ctx)
	r := &reservation{conn: conn, cancel: cancel, asked: make(chan struct{}), err: ErrClosed}
	all.at[id] = r
	if !h.background(func() { h.keep(keeping, r) }) {
		close(r.asked)
	}
	return r
}

// wait waits for the first answer, and returns an error unless the reservation is held.
func (r *reservation) wait(ctx context.Context) error {
	select {
	case <-r.asked:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	_, err := r.state()
	return err
}

func (r *reservation) state() (carries bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.carries, r.err
}

// keep requests a reservation and renews it until ctx ends.
func (h *Host) keep(ctx context.Context, r *reservation) {
	for retry, first := reserveSoon, true; ; first = false {
		expires, answer, err := h.askForReservation(ctx, r.conn)
		r.mu.Lock()
		r.err, r.carries, r.page = err, answer.Carries, answer.Page
		r.mu.Unlock()
		if first {
			close(r.asked)
		}
		wait := renewAfter(time.Until(expires))
		if err != nil {
			h.log.Debug("no reservation at a relay", "peer", short(r.conn.RemotePeer()), "err", oneLine(err.Error()))
			wait, retry = retry, min(2*retry, reserveAgain)
		}
		if errors.Is(err, ErrProtocol) { // a browser, or an older release
			return
		}
		if pause(ctx, wait); ctx.Err() != nil {
			return
		}
	}
}

func (h *Host) askForReservation(ctx context.Context, conn network.Conn) (time.Time, checkInAnswer, error) {
	ctx, cancel := context.WithTimeout(network.WithNoDial(ctx, "shoal"), h.patience.Limit(reserveTimeout))
	defer cancel()
	got, refused := client.Reserve(ctx, h.host, peer.AddrInfo{ID: conn.RemotePeer()})
	answer, err := h.checkIn(ctx, conn, checkInRequest{})
	if err = cmp.Or(err, refused); err != nil {
		return time.Time{}, answer, err
	}
	return got.Expiration, answer, nil
}

// checkIn adds this host's passes to q and sends it.
func (h *Host) checkIn(ctx context.Context, conn network.Conn, q checkInRequest) (a checkInAnswer, err error) {
	if l := h.run.Load(); l != nil {
		for _, secret := range []string{l.Secret, l.Token} {
			if secret != "" {
				q.Passes = append(q.Passes, pass(secret, h.host.ID(), conn.RemotePeer()))
			}
		}
	}
	err = h.request(ctx, conn, checkInProtocol, q, &a)
	return a, err
}

// renewAfter returns how long to wait before renewing a reservation, given the time left until it expires. It clamps
// the result, because this device's clock may be hours off. Relays grant one hour.
func renewAfter(left time.Duration) time.Duration {
	return min(max(left/2, reserveAgain), 30*time.Minute)
}

// held returns the connections to the relays at which this host has a reservation, ordered by peer id.
func (all *reservations) held() (conns []network.Conn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, r := range all.at {
		if _, err := r.state(); err == nil && !r.conn.IsClosed() {
			conns = append(conns, r.conn)
		}
	}
	slices.SortFunc(conns, func(a, b network.Conn) int { return cmp.Compare(a.RemotePeer(), b.RemotePeer()) })
	return conns
}

// Settle gives the reservations that were just requested a moment to be granted, so that Addrs includes them.
func (h *Host) Settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*h.patience.Limit(headStart))
	defer cancel()
	h.reservations.mu.Lock()
	all := slices.Collect(maps.Values(h.reservations.at))
	h.reservations.mu.Unlock()
	for _, r := range all {
		_ = r.wait(ctx) // held leaves out those that fail
	}
}

// limits reports whether a relay has said that it limits this host's circuits.
func (all *reservations) limits(relay peer.ID) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if r := all.at[relay]; r != nil {
		carries, err := r.state()
		return err == nil && !carries
	}
	return false
}

// end ends the reservation of a closed connection, and reports whether it had one.
func (all *reservations) end(c network.Conn) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.at[c.RemotePeer()]
	if r == nil || r.conn.ID() != c.ID() {
		return false
	}
	r.cancel()
	delete(all.at, c.RemotePeer())
	return true
}
