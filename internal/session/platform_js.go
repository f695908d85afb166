package session

const (
	kind           = "browser"
	cacheByDefault = noCache // a browser has no files
)
