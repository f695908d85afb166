package swarm

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"shoal/swarm/member"
	"shoal/swarm/wire"
)

// forgetful delivers the requests on its next control streams but loses their answers. If slow is set, the caller finds
// out only when the stream times out.
type forgetful struct {
	Transport
	lose atomic.Int32
	slow bool
}

func (f *forgetful) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := f.Transport.Open(ctx, peer, addrs, protocol)
	if err != nil || protocol != wire.ControlProtocol || f.lose.Add(-1) < 0 {
		return conn, err
	}
	return &unheard{conn, f.slow}, nil
}

type unheard struct {
	net.Conn
	slow bool
}

func (u *unheard) Read(p []byte) (int, error) {
	if _, err := wire.ReadControl(u.Conn, wire.MaxControl); err != nil {
		return 0, err
	}
	if u.slow {
		return u.Conn.Read(p) // nothing more comes
	}
	return 0, io.ErrUnexpectedEOF
}

// A peer that repeats its join request after a lost or late answer becomes one member, not two.
func TestJoinAgain(t *testing.T) {
	for name, lost := range map[string]int32{"lost": 2, "late": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3)
				c.add(0)
				for i := 1; i < 3; i++ {
					c.addWith(i, func(cfg *Config) {
						f := &forgetful{Transport: cfg.Transport, slow: name == "late"}
						f.lose.Store(lost)
						cfg.Transport = f
					})
				}
				c.each(func(i int, n *Node) error {
					e, err := n.View(t.Context())
					if err == nil && len(e.View.Members) != 3 {
						t.Errorf("node %d: view %+v", i, e.View)
					}
					return err
				})
				c.close()
			})
		})
	}
}

// A peer of the first release lets the run choose its member id.
func TestJoinWithoutID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.add(0)
		cfg := c.config(1)
		answer, err := request(t.Context(), cfg.Transport, *cfg.Contact,
			&wire.Control{Kind: wire.ControlJoin, Version: wire.ControlVersion, Run: "run", Secret: "secret", Offer: &cfg.Offer})
		if err != nil || answer.Kind != wire.ControlWelcome || !member.ValidID(answer.To) {
			t.Errorf("%+v, %v", answer, err)
		}
		cfg.Transport.(refusing).Host.Close()
		c.close()
	})
}

// A member whose answer is lost during a recovery isn't left behind, and offering it the same log twice succeeds.
func TestRecoverAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		c.backups = 4
		f := &forgetful{}
		c.add(0)
		for i := 1; i < 5; i++ {
			c.addWith(i, func(cfg *Config) {
				if i == 3 {
					f.Transport = cfg.Transport
					cfg.Transport = f
				}
			})
		}
		for _, n := range c.nodes {
			if _, err := n.View(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		c.kill(0, 1, 2)
		a, b := c.nodes[3], c.nodes[4]
		c.waitFor("both are stuck", func() bool { return a.Status().Stuck != "" && b.Status().Stuck != "" })
		f.lose.Store(1)
		if err := a.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.waitFor("both go on", func() bool { return a.Status().Stuck == "" && b.Status().Stuck == "" })
		if s := b.Status(); f.lose.Load() >= 1 || s.Generation != 1 || len(s.Members) != 2 {
			t.Errorf("%d answers were not lost, status %+v", f.lose.Load(), s)
		}
		m := a.toMember(wire.ControlAdopt, b.id)
		a.call(func() { m.Body = a.core.Snapshot() })
		if _, err := a.askMember(t.Context(), a.known.Load().members[b.id], m); err != nil {
			t.Errorf("offering the same log again: %v", err)
		}
		c.close()
	})
}
