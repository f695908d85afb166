// Package source reads users' text, tokens and images in many formats, and converts them to the files that a run trains
// on (data.Local). Those files are the same on every machine, so they can be hashed and served to other peers.
//
// Formats are detected by content, not by file name; see format.go. A file that cannot be read correctly is rejected
// with an error that says what to do.
package source
