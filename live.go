package shoal

import (
	"shoal/internal/text"
	"shoal/status"
)

// tellLive creates this peer's Live and passes it to Config.OnLive.
func (m *member) tellLive() {
	base := Status{RunID: m.runID, Name: text.Line(m.task.run.Name), Strategy: m.task.run.Mesh.Strategy,
		Peer: m.host.Self(), Steps: m.task.run.Train.Steps, Files: m.task.chunks != nil}
	m.live = newLive(base, m.host.Counts, m.traffic, m.relaying)
	m.live.belongs(m)
	m.live.entered(m.node)
	if m.cfg.OnLive != nil {
		m.cfg.OnLive(m.live)
	}
}

// relaying returns the traffic that this peer relays for others.
func (m *member) relaying() status.Relaying {
	r := m.host.Relaying()
	return status.Relaying{Circuits: r.Circuits, Peers: r.Peers, Bytes: r.Bytes,
		MostCircuits: r.MostCircuits, MostPeers: r.MostPeers}
}

// traffic returns the bytes that this peer has sent and received, by class.
func (m *member) traffic() []status.Traffic {
	node := m.chunks.known.Load()
	if node == nil {
		return nil
	}
	var list []status.Traffic
	for _, c := range node.Stats().Classes {
		list = append(list, status.Traffic{Class: c.Class, Codec: c.Codec, Sent: c.Sent, Received: c.Received})
	}
	sent, received := m.chunkBytes()
	return append(list, status.Traffic{Class: "data", Sent: sent, Received: received})
}
