package round

import (
	"testing"
	"time"

	"shoal/internal/frame"
)

// Whatever a stranger sends, with a volunteer's link or without, the run ends with the right hash.
func FuzzStranger(f *testing.F) {
	f.Add(uint8(0), encode(hello{Purpose: forBoard, Run: "run"}), encode(report{}))
	f.Add(uint8(forWork), encode(activity{Task: task{Island: -1}, Steps: -1}), []byte{})
	f.Add(uint8(forDelivery), encode(delivery{Task: task{Island: 99}}), []byte("a piece"))
	f.Add(uint8(forStart), encode(startRequest{Seeded: true}), []byte{0xff})
	f.Fuzz(func(t *testing.T, why uint8, first, second []byte) {
		simulate(t, setup{islands: 2, rounds: 3, volunteers: true, checked: 1}, func(m *sim) {
			site, host := m.add(AsSite), m.net.Host("stranger")
			defer host.Close()
			m.untilRound(1)
			conn, err := host.Open(m.all.ctx, site.name, nil, Protocol)
			if err != nil {
				m.t.Fatal(err)
			}
			defer conn.Close()
			c := frame.Conn{Conn: conn, Silence: time.Second}
			if why != 0 {
				c.Send(encode(hello{Purpose: purpose(why), Run: "run", Secret: "guest", Offer: site.peer.Offer}))
			}
			c.Send(first)
			c.Send(second)
			m.finish()
		})
	})
}
