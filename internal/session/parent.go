package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/modeldir"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/report"
)

// transferEvery is the time between two notices about a transfer of the parent.
const transferEvery = 10 * time.Second

// prepareParent tells the user which model the run starts from (the parent). A daemon also fetches the parent's
// configuration and tokenizer now. It may need to save these files later, when no peer is left to fetch them from.
func (s *session) prepareParent() error {
	if s.task.Origin == nil {
		return nil
	}
	isOut := func(dir string) bool { return modeldir.SameFolder(s.cfg.Out, dir) }
	if slices.ContainsFunc([]string{s.cfg.From, s.cfg.Adapter, s.task.Run.Model.From, s.task.Run.LoRA.From}, isOut) {
		return setting.Invalid("out", fmt.Errorf("%s is the model that the run starts from: give another folder", s.cfg.Out))
	}
	if kind != "daemon" { // its page names the model
		return nil
	}
	s.notice("%s", s.task.ParentSummary())
	_, err := pretrained.Companions(s.task.Parent)
	return err
}

// saveParent stores the parent's configuration and tokenizer in a folder of checkpoints.
func (s *session) saveParent(dir string) error {
	if s.task.Origin == nil {
		return nil
	}
	files, err := pretrained.Companions(s.task.Parent)
	if err != nil {
		return err
	}
	return checkpoint.SaveParent(dir, files, s.say)
}

// serveParent lets other peers fetch whichever chunks of the parent and of the converted base this peer has.
func (s *session) serveParent() {
	chunks := s.task.ParentChunks
	if chunks == nil {
		return
	}
	store := dataserve.Whole(chunks)
	if f, ok := chunks.(*dataserve.Fetcher); ok {
		store = f.Held()
		f.Persist(s.onParentMissing)
	}
	serve := func(m *data.Manifest, store dataserve.Store) {
		s.chunks.parent = append(s.chunks.parent, dataserve.Serve(dataserve.ServerConfig{Transport: s.host,
			Run: s.link.Run, Secret: s.link.Secret, GuestSecret: s.guestSecret(), Manifest: m,
			Store: &upload{Store: store, session: s}, Log: s.cfg.Log}))
	}
	serve(chunks.Manifest(), store)
	switch base := s.task.Base; {
	case base == nil:
	case base.NeedsPeers():
		s.task.BaseFetcher().Persist(s.onParentMissing)
		serve(base.Manifest(), s.task.BaseFetcher().Held())
	default:
		serve(base.Manifest(), dataserve.Whole(base))
	}
}

// upload is a Store that tells the user how many bytes it has served. Training can't start until the other peers have
// their weights, so the run would otherwise look stuck.
type upload struct {
	dataserve.Store
	session *session

	mu    sync.Mutex
	bytes int64
	told  time.Time

	changed sync.Once
}

func (u *upload) Chunk(ctx context.Context, i int) ([]byte, error) {
	b, err := u.Store.Chunk(ctx, i)
	if errors.Is(err, data.ErrChanged) {
		u.changed.Do(func() {
			u.session.notice("other peers can't fetch the model from this one: %v; put the old files back", err)
		})
	}
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.bytes += int64(len(b))
	if u.told.IsZero() || u.session.view.Load() == nil && u.session.task.Base == nil {
		u.told = time.Now()
	} else if time.Since(u.told) >= transferEvery {
		u.told = time.Now()
		u.session.notice("sending the model to other peers: %s so far", report.Bytes(u.bytes))
	}
	return b, nil
}

// onParentMissing is onDataMissing for the parent.
func (s *session) onParentMissing(why error) {
	s.onMissing(why, "the model is available",
		"the model that the run starts from: a peer that has it "+setting.JoinWithFrom+"DIR")
}

// parentBytes returns how many bytes of the parent this peer has received.
func (s *session) parentBytes() (n int64) {
	if f, ok := s.task.ParentChunks.(*dataserve.Fetcher); ok {
		n = f.Fetched()
	}
	if f := s.task.BaseFetcher(); f != nil {
		n += f.Fetched()
	}
	return n
}

// reportParent returns the report's description of the parent, or nil if the run has no parent.
func (s *session) reportParent() *report.Parent {
	p := s.task.Origin
	if p == nil {
		return nil
	}
	return &report.Parent{Name: text.Line(p.Name), Hash: p.Hash()}
}
