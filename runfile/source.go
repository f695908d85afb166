package runfile

import (
	"slices"
	"strings"
)

// A source is a value of data.source.
type source struct {
	name  string
	place string // what --data names behind it; empty if there are no files
	bytes bool   // it is a text that is learned byte by byte
}

// sources are all but Custom.
var sources = []source{
	{"digits", "", false},
	{"mnist", "DIR", false},
	{"images", "DIR", false},
	{"text", "FILE", true},
	{"texts", "DIR", true},
	{"jsonl", "FILE", true},
	{"tokens", "FILE", false},
}

// Places are all that --data can name, as in text:FILE.
func Places() string {
	var list []string
	for _, s := range sources {
		if s.place != "" {
			list = append(list, s.name+":"+s.place)
		}
	}
	return strings.Join(list, ", ")
}

// Place is what --data names for a source of files, as in text:FILE.
func (d *Data) Place() string {
	for _, s := range sources {
		if s.name == d.Source {
			return s.name + ":" + s.place
		}
	}
	return d.Source
}

// Files says whether the data are files, which a peer has or gets from others.
func (d *Data) Files() bool {
	return slices.ContainsFunc(sources, func(s source) bool { return s.name == d.Source && s.place != "" })
}

// Bytes says whether the data are a text that is learned byte by byte.
func (d *Data) Bytes() bool {
	return slices.ContainsFunc(sources, func(s source) bool { return s.name == d.Source && s.bytes })
}

// Paths are the files or folders that Path names, each on a line of its own.
func (d *Data) Paths() []string {
	if d.Path == "" {
		return nil
	}
	return strings.Split(strings.TrimSpace(d.Path), "\n")
}

// CutSource parts what --data says, as in text:FILE, into a source and a path. A path alone has the source "".
func CutSource(data string) (name, path string) {
	name, path, _ = strings.Cut(data, ":")
	if slices.ContainsFunc(sources, func(s source) bool { return s.name == name }) || name == Custom {
		return name, path
	}
	return "", data
}
