//go:build !js

package session

// Comparing kind with "daemon" also keeps code out of the browser's download, since the linker drops what it guards.
const (
	kind           = "daemon" // the kind of peer that this program announces to the others
	cacheByDefault = ""       // the system's cache folder
)
