package runfile

import (
	"encoding/csv"
	"slices"
	"strings"
)

// A source is a value of data.source.
type source struct {
	name  string
	place string // placeholder for the path in usage text; empty if the source has no files
	bytes bool   // the data is text, and each byte is a token
}

// sources lists every source except Custom.
var sources = []source{
	{"digits", "", false},
	{"mnist", "DIR", false},
	{"images", "DIR", false},
	{"text", "FILE", true},
	{"texts", "DIR", true},
	{"jsonl", "FILE", true},
	{"chat", "FILE", false},
	{"tokens", "FILE", false},
}

// Places lists the ways to name data files, for usage messages: "mnist:DIR, images:DIR, text:FILE, ...".
func Places() string {
	var list []string
	for _, s := range sources {
		if s.place != "" {
			list = append(list, s.name+":"+s.place)
		}
	}
	return strings.Join(list, ", ")
}

// Place returns the way to name the files of d's source, for usage messages: for example, "text:FILE".
func (d *Data) Place() string {
	for _, s := range sources {
		if s.name == d.Source {
			return s.name + ":" + s.place
		}
	}
	return d.Source
}

// Files reports whether the data comes from files, which a peer either has or fetches from other peers.
func (d *Data) Files() bool {
	return slices.ContainsFunc(sources, func(s source) bool { return s.name == d.Source && s.place != "" })
}

// Bytes reports whether the data is text in which each byte is a token, unless the model brings a tokenizer.
func (d *Data) Bytes() bool {
	return slices.ContainsFunc(sources, func(s source) bool { return s.name == d.Source && s.bytes })
}

// Paths returns the files or folders listed in d.Path.
func (d *Data) Paths() []string {
	if d.Path == "" {
		return nil
	}
	return strings.Split(strings.TrimSpace(d.Path), "\n")
}

// ColumnNames returns the two names in d.Columns, or nil.
func (d *Data) ColumnNames() []string {
	r := csv.NewReader(strings.NewReader(d.Columns))
	r.TrimLeadingSpace = true
	names, err := r.Read()
	if err != nil || len(names) != 2 || names[0] == "" || names[1] == "" ||
		strings.EqualFold(strings.TrimSpace(names[0]), strings.TrimSpace(names[1])) {
		return nil
	}
	return names
}

// CutSource splits a string such as "text:my.txt" into a source name and a path. If data does not start with a known
// source, CutSource returns "" and data.
func CutSource(data string) (name, path string) {
	name, path, _ = strings.Cut(data, ":")
	if slices.ContainsFunc(sources, func(s source) bool { return s.name == name }) || name == Custom {
		return name, path
	}
	return "", data
}
