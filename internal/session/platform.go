//go:build !js

package session

const (
	kind           = "daemon" // the kind of peer that this program announces to the others
	cacheByDefault = ""       // the system's cache folder
)
