//go:build !js

package hub

import (
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"shoal/internal/durable"
	"shoal/internal/sysinfo"
	"shoal/internal/work"
	"shoal/report"
)

// With these headers, the hub describes a file that it redirects to.
const (
	linkedTag  = "X-Linked-Etag"
	linkedSize = "X-Linked-Size"
)

// lockPoll is the time between two tries to take a lock that another process holds.
const lockPoll = 100 * time.Millisecond

// A large file is known by its SHA-256, and a small one by its hash in git.
var checksum = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

var errChecksum = errors.New("what arrived doesn't match its checksum: try again, or check HF_ENDPOINT and your proxy")

type file struct {
	name string
	sum  string // names its content in the cache
	size int64

	damaged bool // the cache has it with other content
}

func (s *Snapshot) address(f *file) string {
	return "/" + s.repo + "/resolve/" + s.commit + "/" + f.name
}

func (s *Snapshot) blob(f *file) string { return s.path("blobs", f.sum) }

func (s *Snapshot) partial(f *file) string { return s.blob(f) + ".incomplete" }

func (s *Snapshot) fetchAll(ctx context.Context, files []*file) error {
	if len(files) == 0 {
		return nil
	}
	var total, have int64
	for _, f := range files {
		if err := s.c.retry(ctx, func() error { return s.describe(ctx, f) }); err != nil {
			return err
		}
		total, have = total+f.size, have+max(0, sizeOf(s.blob(f)), sizeOf(s.partial(f)))
	}
	for _, dir := range []string{s.Dir(), s.path("blobs"), filepath.Join(s.c.Cache, ".locks", s.folder())} {
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return cantStore(err)
		}
	}
	if free, ok := sysinfo.FreeBytes(s.c.Cache); ok && free < total-have {
		return cantStore(fmt.Errorf("it needs %s, and the disk of %s has %s left",
			report.Bytes(total-have), s.c.Cache, report.Bytes(free)))
	}
	bar, before := work.Begin(ctx, fmt.Sprintf("fetching %s (%s)", s.repo, report.Bytes(total)), total), int64(0)
	defer bar.End()
	for _, f := range files {
		if err := s.fetchBlob(ctx, f, func(done int64) { bar.Set(before + done) }); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		before += f.size
	}
	for _, f := range files {
		if err := s.link(f); err != nil {
			return cantStore(err)
		}
	}
	return nil
}

func cantStore(err error) error {
	return fmt.Errorf("the cache can't take it (%w): make room, or set HF_HUB_CACHE to another folder", err)
}

// sizeOf returns -1 if there is no such file.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return info.Size()
}

// describe asks for a file's checksum and size.
func (s *Snapshot) describe(ctx context.Context, f *file) error {
	return s.request(ctx, http.MethodHead, s.address(f), 0, func(r *http.Response) error {
		tag := r.Header.Get("Etag")
		for at := r; at != nil; at = at.Request.Response { // back through the redirects, so that the hub's word wins
			tag = cmp.Or(at.Header.Get(linkedTag), tag)
		}
		f.sum = strings.Trim(strings.TrimPrefix(tag, "W/"), `"`)
		size, err := strconv.ParseUint(cmp.Or(r.Header.Get(linkedSize), r.Header.Get("Content-Length")), 10, 48)
		if f.size = int64(size); err != nil || !checksum.MatchString(f.sum) {
			return fmt.Errorf("%s comes without a checksum and a size: check HF_ENDPOINT and your proxy", f.name)
		}
		return nil
	})
}

// stamp returns the file that records a check of f's content, and its text for the content as it is now.
func (s *Snapshot) stamp(f *file) (path, text string) {
	if info, err := os.Stat(s.blob(f)); err == nil {
		text = fmt.Sprint(info.Size(), info.ModTime().UnixNano())
	}
	return filepath.Join(s.c.Cache, ".locks", s.folder(), f.sum+".checked"), text
}

// intact reports false if a large file is in the cache, and doesn't match the SHA-256 that names it there. It reads the
// file once, and again after it has changed.
func (s *Snapshot) intact(ctx context.Context, name string) bool {
	target, _ := os.Readlink(filepath.Join(s.Dir(), name))
	f := &file{sum: filepath.Base(target)}
	path, now := s.stamp(f)
	if checked, _ := os.ReadFile(path); len(f.sum) != 2*sha256.Size || string(checked) == now {
		return true
	}
	in, err := os.Open(s.blob(f))
	if err != nil {
		return true // whoever needs it says why it can't be read
	}
	defer in.Close()
	h, bar := sha256.New(), work.Begin(ctx, "checking the cached "+name, sizeOf(in.Name()))
	defer bar.End()
	for err == nil && ctx.Err() == nil {
		var n int64
		n, err = io.CopyN(h, in, 16<<20)
		bar.Add(n)
	}
	if err == io.EOF && hex.EncodeToString(h.Sum(nil)) == f.sum {
		_ = write(path, now) // a cache that others fill may be read-only
		return true
	}
	return err != io.EOF
}

// lock waits until no other process is fetching f. Closing the result releases the lock.
func (s *Snapshot) lock(ctx context.Context, f *file) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(s.c.Cache, ".locks", s.folder(), f.sum+".lock"), os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, cantStore(err)
	}
	for try := 0; err == nil; try++ {
		if err = durable.LockFile(lock, true); err == nil {
			return lock, nil
		}
		if errors.Is(err, durable.ErrLocked) {
			if try == 0 {
				s.c.Notice(fmt.Sprintf("waiting for another program that is fetching %s of %s", f.name, s.repo))
			}
			err = wait(ctx, lockPoll)
		}
	}
	lock.Close()
	return nil, err
}

// fetchBlob puts f's content into the cache, unless it is there.
func (s *Snapshot) fetchBlob(ctx context.Context, f *file, progress func(done int64)) error {
	lock, err := s.lock(ctx, f)
	if err != nil {
		return err
	}
	defer lock.Close()
	if sizeOf(s.blob(f)) == f.size && !f.damaged {
		return nil
	}
	for range 2 { // a wrong byte may be from an earlier download, or from a bad moment
		if err = s.download(ctx, f, progress); !errors.Is(err, errChecksum) {
			break
		}
		os.Remove(s.partial(f))
	}
	if err == nil {
		err = durable.Rename(s.partial(f), s.blob(f))
		_ = write(s.stamp(f)) // it only saves reading the file again
	}
	if _, local := errors.AsType[*fs.PathError](err); local {
		return cantStore(err)
	}
	return err
}

// download completes the partial file, and checks it.
func (s *Snapshot) download(ctx context.Context, f *file, progress func(done int64)) error {
	out, err := os.OpenFile(s.partial(f), os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer out.Close()
	w := &counter{out: out, done: sizeOf(out.Name()), progress: progress}
	most := w.done
	err = s.c.retry(ctx, func() error {
		if w.done >= f.size {
			return nil
		}
		err := s.request(ctx, http.MethodGet, s.address(f), w.done, func(r *http.Response) error {
			if r.StatusCode != http.StatusPartialContent { // some servers always send the whole file
				w.done = 0
			}
			_, err := io.Copy(w, io.LimitReader(r.Body, f.size-w.done))
			if err == nil && w.done < f.size {
				err = &passing{error: errors.New("the download was cut short: try again")}
			}
			return err
		})
		if p, ok := errors.AsType[*passing](err); ok {
			p.progressed, most = w.done > most, max(most, w.done)
		}
		return err
	})
	if err != nil {
		return err
	}
	h := sha256.New()
	if len(f.sum) == 2*sha1.Size {
		h = sha1.New()
		fmt.Fprintf(h, "blob %d\x00", f.size)
	}
	if _, err := io.Copy(h, out); err != nil {
		return err
	}
	if hex.EncodeToString(h.Sum(nil)) != f.sum {
		return errChecksum
	}
	return durable.Sync(out)
}

// counter writes a file from byte done on.
type counter struct {
	out      *os.File
	done     int64
	progress func(done int64)
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.out.WriteAt(p, c.done)
	c.done += int64(n)
	c.progress(c.done)
	return n, err
}

// link gives a blob its name in the snapshot.
func (s *Snapshot) link(f *file) error {
	path := filepath.Join(s.Dir(), f.name)
	if exists(path) { // another process was quicker
		return nil
	}
	if _, err := os.Readlink(path); err == nil && !exists(path) {
		os.Remove(path)
	}
	if os.Symlink(filepath.Join("..", "..", "blobs", f.sum), path) == nil || exists(path) ||
		os.Link(s.blob(f), path) == nil { // Windows allows few users to make symbolic links
		return nil
	}
	return durable.Rename(s.blob(f), path)
}
