// Package runfile reads, validates and writes run files: the YAML documents that say what a run trains, and how.
// docs/reference/run-file.md lists every key with its default and its allowed values.
//
// [Parse] turns a file into a [Run], and [Marshal] turns a Run back into a file. To build a run in Go, change the
// result of [Default] and call [Run.Validate].
//
// Some defaults depend on other keys: for example, a text data source implies a GPT. A program that overrides keys
// should therefore [Read] the file into a [Draft], call [Draft.Set], and let [Draft.Run] fill in the rest.
//
// The package only checks settings. It does not build models or open data files.
package runfile
