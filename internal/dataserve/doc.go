// Package dataserve transfers the chunks of a data set or a model to peers that don't have its files.
//
// A Fetcher is a data.ChunkSource. It requests chunks from other members, and tries another member when one fails. It
// verifies each chunk against the run's Merkle root and caches it in memory and on disk. It prefetches chunks in the
// order in which training will need them. A Server serves chunks from local files or from a Fetcher's cache.
//
// Peers are not trusted for the content: a chunk with the wrong hash is discarded, and its sender is not asked again.
// Only peers that know the run's secret are served.
package dataserve

import (
	"context"
	"net"
)

// Transport is what this package needs from the network; see swarm.Transport.
type Transport interface {
	Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error)
	Handle(protocol string, f func(peer string, stream net.Conn))
}

// Peer is another member and where it can be dialled.
type Peer struct {
	ID    string
	Addrs []string
}

// Stats counts bytes on streams of this package.
type Stats struct{ Sent, Received int64 }
