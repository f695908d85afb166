package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/peer"
	"shoal/runfile"
	"shoal/swarm"
)

// chunkService is this peer's part in sharing the run's data. A member that lacks the files fetches them in chunks, and
// every member serves the chunks it has (see internal/dataserve).
type chunkService struct {
	node    atomic.Pointer[swarm.Node]      // knows the other members; nil until this peer is admitted
	daemons atomic.Pointer[[]swarm.Contact] // the members to ask until then; may be nil
	server  *dataserve.Server               // nil if there are no files
	parent  []*dataserve.Server             // for the model that the run starts from, and its converted base
}

// fetch is a task.Fetch that asks the peer in the link and all known members. The peer that resumes a run has only its
// cache at first; see connectFetchers.
func (s *session) fetch(ctx context.Context, id data.Identity) (f *dataserve.Fetcher, err error) {
	cfg := dataserve.Config{Log: s.cfg.Log, Heard: s.heard}
	if cfg.Folder, err = cacheFolder(s.cfg.Cache, s.cfg.Log); err != nil {
		return nil, err
	}
	var first []dataserve.Peer
	link := s.link
	if s.cfg.Joins() {
		cfg.Transport, cfg.Run, cfg.Secret = s.transport(), link.Run, link.Secret
		first = []dataserve.Peer{{ID: link.Peer, Addrs: link.Addrs}}
	}
	cfg.Peers = func() []dataserve.Peer {
		list := slices.Clone(first)
		for _, p := range s.chunks.members() {
			if p.Peer != s.host.Self() && p.Peer != link.Peer {
				list = append(list, dataserve.Peer{ID: p.Peer, Addrs: p.Addrs})
			}
		}
		return list
	}
	return dataserve.Open(ctx, cfg, id)
}

// connectFetchers lets the peer that has resumed a run from its cache ask the others for what that lacks.
func (s *session) connectFetchers() {
	for _, chunks := range []data.ChunkSource{s.task.Chunks, s.task.ParentChunks} {
		if f, ok := chunks.(*dataserve.Fetcher); ok {
			f.Connect(s.transport(), s.link.Run, s.link.Secret)
		}
	}
}

// explainCache says what to do if the peer that resumes a run finds too little in its cache to begin.
func explainCache(err error, run *runfile.Run) error {
	if !dataserve.Unavailable(err) {
		return err
	}
	var advice []string
	if run.Data.Files() && run.Data.Path == "" {
		advice = append(advice, "say where the data is, "+setting.NameFiles+run.Data.Place())
	}
	if run.LoRA.On() && run.Model.From == "" {
		advice = append(advice, task.ErrNoBase.Error())
	}
	return fmt.Errorf("the cache has only a part of the run's files (%w): %s", err, strings.Join(advice, "; "))
}

// members returns the members that this peer knows of.
func (c *chunkService) members() (list []swarm.Contact) {
	if node := c.node.Load(); node != nil {
		for _, p := range node.Members() {
			list = append(list, swarm.Contact{Peer: p.Peer, Addrs: p.Addrs})
		}
	} else if daemons := c.daemons.Load(); daemons != nil {
		list = *daemons
	}
	return list
}

// heard counts the bytes of a chunk as a sign of life. On a slow link, the sender's heartbeats queue behind them.
func (s *session) heard(peer string) {
	if node := s.chunks.node.Load(); node != nil {
		node.Heard(peer)
	}
}

// cacheFolder returns the folder for fetched chunks, or "" to keep them in memory. Failing to create a folder is an
// error only if the user named it.
func cacheFolder(setting string, log *slog.Logger) (string, error) {
	folder := cache.At(setting).Folder()
	if folder == "" {
		return "", nil
	}
	switch err := os.MkdirAll(folder, 0o700); {
	case err == nil:
		return folder, nil
	case setting != "":
		return "", fmt.Errorf("cache: %w", err)
	default:
		log.Warn("data chunks are cached in memory only", "err", err)
		return "", nil
	}
}

// onDataMissing tells the user that this peer is waiting for data that no member has. A nil error means that the wait
// is over.
func (s *session) onDataMissing(why error) {
	s.onMissing(why, "the data is available",
		"the run's data: a peer that has the files "+setting.JoinWithFiles+s.task.Run.Data.Source+":PATH")
}

func (s *session) onMissing(why error, found, wanted string) {
	if why == nil {
		s.live.setDataWait("")
		s.notice("%s, the run continues", found)
		return
	}
	s.cfg.Log.Warn("no member serves the next chunk", "err", why)
	text := "waiting for somebody who has " + wanted
	s.live.setDataWait(text)
	s.notice("%s", text)
}

// serveChunks starts serving this peer's chunks, if the run trains on files.
func (s *session) serveChunks(link peer.Link) {
	if s.task.Chunks == nil {
		return
	}
	store := dataserve.Whole(s.task.Chunks)
	if f, ok := s.task.Chunks.(*dataserve.Fetcher); ok {
		store = f.Held()
		f.Follow(s.task.UpcomingChunks(0, 0, make([]int64, 1))) // this peer's share is not known yet
	}
	s.chunks.server = dataserve.Serve(dataserve.ServerConfig{Transport: s.host, Run: link.Run, Secret: link.Secret,
		GuestSecret: s.guestSecret(), Manifest: s.task.Manifest, Store: store, Log: s.cfg.Log})
}

// hasFiles reports whether all of the run's files are on this machine.
func (s *session) hasFiles() bool { return s.task.Chunks != nil && s.task.Fetched == nil }

// fetchWhile stops all fetching when ctx ends, so that nothing waits for the chunks of a finished run. Calling stop
// cancels this arrangement.
func (s *session) fetchWhile(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		var stopped *swarm.StoppedError
		if errors.As(context.Cause(ctx), &stopped) && stopped.Gone { // this peer will rejoin and still needs them
			return
		}
		if f, ok := s.task.Chunks.(*dataserve.Fetcher); ok {
			f.Stop(context.Cause(ctx))
		}
	})
}

// chunkBytes returns the number of bytes sent and received on chunk streams.
func (s *session) chunkBytes() (sent, received int64) {
	if f, ok := s.task.Chunks.(*dataserve.Fetcher); ok {
		n := f.Stats()
		sent, received = n.Sent, n.Received
	}
	if s.chunks.server != nil {
		n := s.chunks.server.Stats()
		sent, received = sent+n.Sent, received+n.Received
	}
	return sent, received
}
