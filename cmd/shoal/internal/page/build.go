//go:build !js

package page

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"shoal/internal/buildwasm"
)

// buildAfter is how long a run goes on before the peer is built unasked. Shorter runs are spared the work.
const buildAfter = 15 * time.Second

// CanJoin reports whether the browser's peer is served. Without it, the page is only for watching.
func (h *Handler) CanJoin() bool { return h.files.Load().peer }

// OnlyWatches reports whether browsers can't join, now or after BuildPeer.
func (h *Handler) OnlyWatches() bool { return !h.CanJoin() && !h.building.Load() }

// BuildPeer builds the browser's peer in the background, unless it is there. That begins when somebody opens the page,
// or after buildAfter. It tells notice if the build fails. Calling stop ends it.
func (h *Handler) BuildPeer(notice func(text string)) (stop func(), err error) {
	if h.CanJoin() {
		return func() {}, nil
	}
	if !buildwasm.Possible() {
		return func() {}, ErrNotBuilt
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	h.building.Store(true)
	go func() {
		defer close(done)
		defer h.building.Store(false)
		select {
		case <-ctx.Done():
			return
		case <-h.visited:
		case <-time.After(buildAfter):
		}
		if err := h.build(ctx); err != nil && ctx.Err() == nil {
			notice(fmt.Sprintf("browsers can watch but not join, since their peer can't be built: %v", err))
		}
	}()
	return func() { cancel(); <-done }, nil
}

func (h *Handler) build(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "shoal-dist-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, _, err := buildwasm.Build(ctx, dir, buildwasm.Gzip(gzip.DefaultCompression)); err != nil {
		return err
	}
	files, err := load(Config{Dist: os.DirFS(dir)})
	if err == nil {
		h.files.Store(files)
	}
	return err
}
