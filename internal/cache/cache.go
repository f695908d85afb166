// Package cache keeps files that Shoal derives and can make again, such as tokens and converted weights. Several
// processes may share the folder. Whatever goes wrong with it only means that there is no cache.
//
// An entry is two files in the subfolder "derived". One has the content. The other, its tag, is locked by whoever uses
// the entry, and is empty until the content is complete. So no open file is ever renamed, which Windows would refuse.
//
// The cache checks only an entry's size. Its user must check the content, and remove an entry that is damaged.
package cache

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"runtime"

	"shoal/internal/userdir"
)

const (
	// Limit is the most that the cache holds, in bytes. That is three bases of 8B parameters in 16 bits.
	Limit = 50 << 30
	// None is the setting that turns the cache off.
	None = "none"

	keepFree = 1 << 30 // bytes of the disk that are left for checkpoints and other programs
	derived  = "derived"
	// Testing this constant keeps the package's code out of the browser's download.
	hasFiles = runtime.GOOS != "js"
)

// Cache is a cache's folder. A nil *Cache is valid, and holds nothing.
type Cache struct {
	folder string
	limit  int64
}

// At returns the cache that a value of shoal.Config.Cache names, or nil if there is none. It creates nothing yet.
func At(setting string) *Cache {
	if !hasFiles || setting == None {
		return nil
	}
	if setting == "" {
		var err error
		if setting, err = userdir.Chunks.Path(); err != nil {
			return nil
		}
	}
	return &Cache{folder: setting, limit: Limit}
}

type contextKey struct{}

// With returns a context that has c. The command uses it to reach the functions that read data, but take no Config.
// For other programs, these write no files.
func With(ctx context.Context, c *Cache) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// Of returns the cache of ctx, or nil.
func Of(ctx context.Context) *Cache {
	c, _ := ctx.Value(contextKey{}).(*Cache)
	return c
}

// Folder returns the cache's folder, or "" if c is nil.
func (c *Cache) Folder() string {
	if c == nil {
		return ""
	}
	return c.folder
}

// Key names an entry.
type Key struct {
	Kind string // one word in lower case, such as "tokens"
	ID   string // any text; it must cover all that the content depends on, and the version of the code that makes it
}

func (c *Cache) path(k Key) string {
	sum := sha256.Sum256([]byte(k.ID))
	return filepath.Join(c.folder, derived, fmt.Sprintf("%s-%x", k.Kind, sum[:16]))
}
