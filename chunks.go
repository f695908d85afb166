package shoal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/peer"
	"shoal/swarm"
)

// noCache is the value of Config.Cache that keeps chunks off the disk.
const noCache = "none"

// exchange is this peer's part in sharing the run's data. A member that lacks the files fetches them in chunks, and
// every member serves the chunks it has (see internal/dataserve).
type exchange struct {
	known  atomic.Pointer[swarm.Node] // knows the other members; nil until this peer is admitted
	server *dataserve.Server          // nil if there are no files
}

// fetcher returns a function that fetches chunks from the peer in link and, after admission, from all members.
func (m *member) fetcher(link peer.Link) fetchData {
	return func(ctx context.Context, id data.Identity) (*dataserve.Fetcher, error) {
		folder, err := cacheFolder(m.cfg.Cache, m.cfg.Log)
		if err != nil {
			return nil, err
		}
		return dataserve.Open(ctx, dataserve.Config{Transport: m.host, Run: link.Run, Secret: link.Secret,
			Folder: folder, Log: m.cfg.Log,
			Peers: func() []dataserve.Peer {
				list := []dataserve.Peer{{ID: link.Peer, Addrs: link.Addrs}}
				if node := m.chunks.known.Load(); node != nil {
					for _, p := range node.Members() {
						if p.Peer != m.host.Self() && p.Peer != link.Peer {
							list = append(list, dataserve.Peer{ID: p.Peer, Addrs: p.Addrs})
						}
					}
				}
				return list
			}}, id)
	}
}

// cacheFolder returns the folder for fetched chunks, or "" to keep them in memory. Failing to create a folder is an
// error only if the user named it.
func cacheFolder(setting string, log *slog.Logger) (string, error) {
	switch setting {
	case noCache:
		return "", nil
	case "":
	default:
		if err := os.MkdirAll(setting, 0o700); err != nil {
			return "", fmt.Errorf("cache: %w", err)
		}
		return setting, nil
	}
	base, err := os.UserCacheDir()
	folder := filepath.Join(base, "shoal", "chunks")
	if err == nil {
		err = os.MkdirAll(folder, 0o700)
	}
	if err != nil {
		log.Warn("data chunks are cached in memory only", "err", err)
		return "", nil
	}
	return folder, nil
}

// lacks tells the user that this peer is waiting for data that no member has. A nil error means that the wait is over.
func (m *member) lacks(why error) {
	if why == nil {
		m.live.lacking("")
		m.notice("the data are there, the run goes on")
		return
	}
	m.cfg.Log.Warn("no member serves the next chunk", "err", why)
	text := fmt.Sprintf("waiting for somebody who has the run's data: a peer that joins with the files, shoal join LINK --data %s:PATH, lets it go on",
		m.task.run.Data.Source)
	m.live.lacking(text)
	m.notice("%s", text)
}

// giveChunks starts serving this peer's chunks, if the run trains on files.
func (m *member) giveChunks(link peer.Link) {
	if m.task.chunks == nil {
		return
	}
	store := dataserve.Whole(m.task.chunks)
	if f, ok := m.task.chunks.(*dataserve.Fetcher); ok {
		store = f.Held()
		f.Follow(m.task.ahead(0, 0, make([]int64, 1))) // this peer's share is not known yet
	}
	m.chunks.server = dataserve.Serve(dataserve.ServerConfig{Transport: m.host, Run: link.Run, Secret: link.Secret,
		Manifest: m.task.manifest, Store: store, Log: m.cfg.Log})
}

// hasFiles reports whether all of the run's files are on this machine.
func (m *member) hasFiles() bool { return m.task.chunks != nil && m.task.fetched == nil }

// fetchAhead prefetches the chunks that this peer will need from the given step on.
func (m *member) fetchAhead(step int) {
	if f, ok := m.task.chunks.(*dataserve.Fetcher); ok {
		v := m.view.Load()
		f.Follow(m.task.ahead(step, max(0, v.Rank), make([]int64, len(v.Members))))
	}
}

// fetchWhile stops all fetching when ctx ends, so that nothing waits for the chunks of a finished run. Calling stop
// cancels this arrangement.
func (m *member) fetchWhile(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		var stopped *swarm.StoppedError
		if errors.As(context.Cause(ctx), &stopped) && stopped.Gone { // this peer will rejoin and still needs them
			return
		}
		if f, ok := m.task.chunks.(*dataserve.Fetcher); ok {
			f.Stop(context.Cause(ctx))
		}
	})
}

// chunkBytes returns the number of bytes sent and received on chunk streams.
func (m *member) chunkBytes() (sent, received int64) {
	if f, ok := m.task.chunks.(*dataserve.Fetcher); ok {
		s := f.Stats()
		sent, received = s.Sent, s.Received
	}
	if m.chunks.server != nil {
		s := m.chunks.server.Stats()
		sent, received = sent+s.Sent, received+s.Received
	}
	return sent, received
}
