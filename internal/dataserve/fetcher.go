package dataserve

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/cache"
	"shoal/internal/data"
)

// ErrClosed is returned when a chunk would have to be fetched after Close.
var ErrClosed = errors.New("dataserve: the fetcher is closed")

// Config configures a Fetcher. A zero field selects its default, if it has one.
type Config struct {
	Transport   Transport // may be left to Fetcher.Connect, with Run and Secret
	Run, Secret string
	// Peers returns the peers to fetch from, which may change over time. It is called often, and must neither block nor
	// call the Fetcher.
	Peers func() []Peer
	// Heard, if set, is called whenever bytes arrive from a peer. It must not block.
	Heard func(peer string)

	Folder string // folder of the disk cache; "" means no disk cache
	Disk   int64  // size of the disk cache in bytes; default 4 GiB; a model's size is added
	Memory int    // size of the memory cache in 1 MiB chunks; default 64, at least 8
	// timeout for a dial, a reply or 64 KiB of a chunk (a whole chunk gets four times as long); default 10 s
	Wait   time.Duration
	GiveUp time.Duration // how long to try for a chunk before failing; default 20 s
	Log    *slog.Logger  // nil: silent
}

const (
	defaultDisk   = 4 << 30
	defaultMemory = 64
	minMemory     = 8
	defaultWait   = 10 * time.Second
	defaultGiveUp = 20 * time.Second
	parallel      = 4    // chunks prefetched at a time
	lookAhead     = 8192 // maximum entries that Follow reads from a plan
)

func (c *Config) validate() error {
	if c.Disk == 0 {
		c.Disk = defaultDisk
	}
	if c.Memory == 0 {
		c.Memory = defaultMemory
	}
	if c.Wait == 0 {
		c.Wait = defaultWait
	}
	if c.GiveUp == 0 {
		c.GiveUp = defaultGiveUp
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	switch {
	case c.Peers == nil || c.Transport == nil && len(c.Peers()) > 0:
		return errors.New("dataserve: Config.Transport and Config.Peers are needed")
	case c.Memory < minMemory:
		return fmt.Errorf("dataserve: Config.Memory is %d chunks, at least %d are needed", c.Memory, minMemory)
	case c.Disk < 0 || c.Wait < 0 || c.GiveUp < 0:
		return errors.New("dataserve: Config.Disk, Wait and GiveUp can't be negative")
	}
	return nil
}

// Fetcher fetches the chunks of a data set from other peers. It is safe for concurrent use.
type Fetcher struct {
	cfg            Config
	protocol       string
	total          int // chunks
	manifest       *data.Manifest
	memory         *memory
	disk           *disk // nil: none
	sent, received atomic.Int64
	fetched        atomic.Int64 // bytes of verified chunks

	ctx   context.Context // for all fetches; cancelled by Stop
	stop  context.CancelCauseFunc
	tasks sync.WaitGroup // all goroutines; Add before Open returns, or with the lock held and closed false

	mu      sync.Mutex
	closed  bool
	change  chan struct{} // closed and replaced to wake waiting goroutines
	holders map[string]*holder
	calls   map[int]*call // chunks that are being fetched
	queue   []int         // chunks to prefetch

	missing missingChunks
}

var _ data.ChunkSource = (*Fetcher)(nil)

// A call is one fetch of a chunk, shared by all goroutines that want it.
type call struct {
	urgent atomic.Bool   // a reader is waiting for it
	done   chan struct{} // closed when b or err is set
	b      []byte
	err    error
}

// Open creates a Fetcher for the data set id. Unless the chunk hashes are in the disk cache, it fetches them, so a peer
// must be reachable. ctx only applies to this call; use Close to stop the Fetcher.
func Open(ctx context.Context, cfg Config, id data.Identity) (*Fetcher, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	total, err := id.Chunks()
	if err != nil {
		return nil, err
	}
	f := &Fetcher{cfg: cfg, protocol: protocolFor(id), total: total, change: make(chan struct{}),
		holders: map[string]*holder{}, calls: map[int]*call{}}
	if cfg.Folder != "" {
		if id.Kind == data.ModelKind || id.Kind == data.BaseKind { // a model always fits, and data never evicts it
			cfg.Folder, cfg.Disk = filepath.Join(cfg.Folder, "models"), cfg.Disk+int64(total)*data.ChunkSize*8/7
		}
		if f.disk, err = openDisk(cfg.Folder, cfg.Disk, cfg.Log); err != nil {
			return nil, err
		}
		f.disk.release = cache.At(f.cfg.Folder).HoldChunks(cfg.Folder, int64(total)*data.ChunkSize, cfg.Disk)
	}
	f.ctx, f.stop = context.WithCancelCause(context.Background())
	if f.manifest, err = f.fetchHashes(ctx, id); err != nil {
		f.Close()
		return nil, err
	}
	f.memory = memoryFor(f.manifest, cfg.Memory)
	for range parallel {
		f.tasks.Go(f.prefetch)
	}
	return f, nil
}

// fetchHashes gets the manifest from the disk cache, or from the first peer that has the right one.
func (f *Fetcher) fetchHashes(ctx context.Context, id data.Identity) (m *data.Manifest, err error) {
	name := data.Hash(sha256.Sum256([]byte(id.String())))
	if f.disk.get(name, f.total*hashSize, func(b []byte) bool {
		m = &data.Manifest{Identity: id, Leaves: splitHashes(b)}
		return m.Validate() == nil
	}) != nil {
		return m, nil
	}
	err = f.try(ctx, -1, new(atomic.Bool), func(h *holder) error {
		m, err = f.hashesFrom(ctx, h, id)
		return err
	})
	if err == nil {
		f.disk.put(name, joinHashes(m.Leaves))
	}
	return m, err
}

// Connect completes a Config that had no network yet. Call it before Config.Peers returns anybody.
func (f *Fetcher) Connect(t Transport, run, secret string) {
	f.cfg.Transport, f.cfg.Run, f.cfg.Secret = t, run, secret
}

// try runs the ask callback on one holder after another until it succeeds. i is the chunk to fetch, or negative to
// fetch the hashes.
func (f *Fetcher) try(ctx context.Context, i int, urgent *atomic.Bool, ask func(h *holder) error) error {
	deadline := time.Now().Add(f.cfg.GiveUp)
	for {
		h, err := f.acquire(ctx, i, urgent, deadline)
		if err != nil {
			return err
		}
		err = ask(h)
		f.release(h)
		switch {
		case err == nil:
			f.succeeded(h)
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !errors.Is(err, errMissing):
			f.failed(h, err)
		}
	}
}

// Manifest returns the data set's manifest. The caller must not modify it.
func (f *Fetcher) Manifest() *data.Manifest { return f.manifest }

// Chunk implements data.ChunkSource. It fetches the chunk if it is not cached.
func (f *Fetcher) Chunk(ctx context.Context, i int) ([]byte, error) {
	if i < 0 || i >= f.total {
		return nil, fmt.Errorf("data: there is no chunk %d of %d", i, f.total)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if b := f.memory.get(i); b != nil {
		return b, nil
	}
	return f.get(ctx, i, true)
}

// get waits for a chunk, starting a fetch unless one is in progress.
func (f *Fetcher) get(ctx context.Context, i int, urgent bool) ([]byte, error) {
	for {
		b, err := f.once(ctx, i, urgent)
		if !urgent || !Unavailable(err) || !f.missing.waits() {
			return b, err
		}
		// We joined a prefetch that gave up. Try again as an urgent fetch.
	}
}

func (f *Fetcher) once(ctx context.Context, i int, urgent bool) ([]byte, error) {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return nil, ErrClosed
	}
	c := f.calls[i]
	if c == nil {
		c = &call{done: make(chan struct{})}
		f.calls[i] = c
		f.tasks.Go(func() { f.answer(i, c) })
	}
	if urgent && !c.urgent.Swap(true) {
		f.signal()
	}
	f.mu.Unlock()
	select {
	case <-c.done:
		return c.b, c.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// answer completes a call from memory, from disk or from other peers.
func (f *Fetcher) answer(i int, c *call) {
	if c.b = f.memory.get(i); c.b == nil {
		c.b = f.fromDisk(i)
	}
	fetched := c.b == nil
	if fetched {
		c.err = f.try(f.ctx, i, &c.urgent, func(h *holder) (err error) {
			c.b, err = f.chunkFrom(f.ctx, h, i)
			return err
		})
	}
	if c.err == nil {
		f.memory.put(i, c.b)
	}
	if fetched {
		f.fetched.Add(int64(len(c.b)))
	}
	if f.ctx.Err() == nil { // a stopped Fetcher has no good news
		f.missing.got(i)
	}
	f.mu.Lock()
	delete(f.calls, i)
	close(c.done)
	f.mu.Unlock()
	if fetched && c.err == nil {
		f.disk.put(f.manifest.Leaves[i], c.b)
	}
}

func (f *Fetcher) fromDisk(i int) []byte {
	_, _, n := f.manifest.Place(i)
	return f.disk.get(f.manifest.Leaves[i], n, func(b []byte) bool { return f.manifest.Verify(i, b) })
}

// Follow prefetches the chunks that plan yields, in order, up to half of the memory cache. It replaces any earlier
// plan, and does not retain this one.
func (f *Fetcher) Follow(plan iter.Seq[int]) {
	var queue []int
	seen, looked := map[int]bool{}, 0
	for i := range plan {
		if looked++; looked > lookAhead || len(seen) >= min(f.total, f.cfg.Memory/2) {
			break
		}
		if i < 0 || i >= f.total || seen[i] {
			continue
		}
		seen[i] = true
		if f.memory.get(i) == nil { // get also marks the chunk as used, so it stays until it is needed
			queue = append(queue, i)
		}
	}
	f.mu.Lock()
	f.queue = queue
	f.signal()
	f.mu.Unlock()
}

// prefetch fetches what Follow has queued.
func (f *Fetcher) prefetch() {
	for {
		f.mu.Lock()
		change, next := f.change, -1
		if len(f.queue) > 0 {
			next, f.queue = f.queue[0], f.queue[1:]
		}
		f.mu.Unlock()
		if next >= 0 {
			if _, err := f.get(f.ctx, next, false); err != nil && f.ctx.Err() == nil {
				f.cfg.Log.Debug("a chunk was not fetched ahead", "chunk", next, "err", err)
			}
			if f.ctx.Err() != nil {
				return
			}
			continue
		}
		select {
		case <-change:
		case <-f.ctx.Done():
			return
		}
	}
}

// Held returns a Store of the cached chunks, for a Server to serve.
func (f *Fetcher) Held() Store { return held{f} }

type held struct{ f *Fetcher }

func (h held) Has(i int) bool {
	return h.f.memory.peek(i) != nil || h.f.disk.has(h.f.manifest.Leaves[i])
}

func (h held) Chunk(_ context.Context, i int) ([]byte, error) {
	if b := h.f.memory.peek(i); b != nil {
		return b, nil
	}
	if b := h.f.fromDisk(i); b != nil {
		return b, nil
	}
	return nil, ErrMissing
}

// Stats returns the bytes sent and received so far.
func (f *Fetcher) Stats() Stats { return Stats{f.sent.Load(), f.received.Load()} }

// Fetched returns the bytes of the chunks that have come from other peers, without the messages around them.
func (f *Fetcher) Fetched() int64 { return f.fetched.Load() }

// Stop makes all current and future fetches fail with cause. Cached chunks can still be read.
func (f *Fetcher) Stop(cause error) { f.stop(cause) }

// Close stops the Fetcher and waits for its goroutines. It may be called twice.
func (f *Fetcher) Close() {
	f.stop(ErrClosed)
	f.mu.Lock()
	f.closed = true
	for _, h := range f.holders {
		h.closeIdle()
	}
	f.mu.Unlock()
	if f.tasks.Wait(); f.disk != nil {
		f.disk.release()
	}
}
