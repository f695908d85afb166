package session

import "shoal/internal/cache"

const (
	kind           = "browser"
	cacheByDefault = cache.None // a browser has no files
)
