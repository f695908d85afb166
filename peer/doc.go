// Package peer is Shoal's network: a libp2p host with an identity, and the link by which others join. It is the only
// package that imports go-libp2p.
//
//	h, err := peer.New(ctx, peer.Config{Listen: []string{":4001"}})
//	defer h.Close()
//	h.Handle("/shoal/x/1", func(from string, c net.Conn) { defer c.Close(); ... })
//	c, err := h.Open(ctx, link.Peer, link.Addrs, "/shoal/x/1")
//
// Peers are named by their libp2p peer id in text form ("12D3KooW..."), addresses are multiaddrs in text form
// ("/ip4/192.0.2.7/tcp/4001"). A Host may be used from any goroutine.
//
// A Host speaks TCP with TLS 1.3 (or Noise, for peers without TLS), QUIC, WebTransport and WebSocket. It dials TCP
// first. Each pair of peers shares one connection, which carries many streams.
//
// A peer behind a router is reached through a meeting point, and then directly if the routers allow it; see [Note:
// circuits] and [Note: hole punching].
//
// In a browser (GOOS=js) a Host runs in a dedicated Worker and speaks WebTransport and WebSocket. It dials daemons, and
// they relay incoming connections to it; see [Note: circuits]. It also works in Node, with WebSocket only. [Note: calls
// from JavaScript] explains the callbacks in the *_js.go files.
//
// A Link has everything needed to join a run. Without one, a peer can find a run by name on the local network
// (AdvertiseLAN, FindLAN), by its code at a meeting point (FindCode), or by its id and secret through any peer of any
// run (ProvideRun, FindRun). A Host becomes a DHT node on its first call of JoinDHT, ProvideRun or FindRun. See [Note:
// who gets the secret].
//
// Every resource that other peers can use up has a limit: connections, streams, circuits, DHT records and memory. See
// limits.go, mux.go, dht_records.go and meter.go.
package peer
