// Package web embeds the volunteer's page, its scripts and, after `make wasm`, the browser's peer.
package web

import (
	"embed"
	"io/fs"
)

// Files are the page (page/index.html), its scripts, and dist, the built peer.
//
//go:embed *.mjs page dist
var Files embed.FS

// Script is the file in dist that names the built peer for peer.mjs.
const Script = "build.mjs"

// Built reports whether the peer is in Files.
func Built() bool {
	_, err := fs.Stat(Files, "dist/"+Script)
	return err == nil
}
