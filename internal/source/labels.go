package source

// This file reads the classes of pictures from a table, as in labels.csv.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/table"
)

var (
	fileColumns = strings.Fields("file_name filename file image image_name image_path image_id path filepath file_path " +
		"img picture id name")
	labelColumns = strings.Fields("label class category target labels class_name label_name")
)

// fileAndLabel returns the columns with a picture's name and its class, or "".
func fileAndLabel(names []string) (file, label string) {
	find := func(wanted []string) string {
		for _, w := range wanted {
			for _, name := range names {
				if strings.EqualFold(strings.ReplaceAll(name, " ", "_"), w) {
					return name
				}
			}
		}
		return ""
	}
	if file, label = find(fileColumns), find(labelColumns); file == "" || label == "" {
		return "", ""
	}
	return file, label
}

func hasLabels(names []string) bool {
	file, _ := fileAndLabel(names)
	return file != ""
}

// openLabelled lists the pictures at path by the tables of labels in it. It returns nil if there are none.
func openLabelled(ctx context.Context, path string) (*imageFolder, error) {
	path, err := filepath.EvalSymlinks(path) // as files does
	if err != nil {
		return nil, nil
	}
	all, _ := files(path) // the other ways to read it report any error
	tables, others := partition(all, mayHoldLabels)
	pictures, rest := partition(others, func(p string) bool { return pictureName.MatchString(p) })
	if len(tables) == 0 || len(pictures) <= len(tables) {
		return nil, nil
	}
	l := labeller{named: map[string][]string{}, labels: map[string]string{}, parts: map[string]string{}}
	for _, p := range pictures {
		base := filepath.Base(p)
		for _, name := range []string{p, base, strings.TrimSuffix(base, filepath.Ext(base))} {
			l.named[name] = append(l.named[name], p)
		}
		l.parts[p] = partOfPath(strings.TrimPrefix(filepath.Dir(p), path))
	}
	for _, t := range tables {
		if err := l.read(ctx, t); errors.As(err, new(*table.HeaderError)) {
			rest = append(rest, t)
		} else if err != nil {
			return nil, err
		}
	}
	if len(l.labels) == 0 {
		return nil, nil
	}
	s := selection{parts: l.parts}
	s.train, s.rest = partition(pictures, func(p string) bool { return l.labels[p] != "" })
	s.splitUnpaired(false)
	a := &imageFolder{path: path, classes: slices.Compact(slices.Sorted(maps.Values(l.labels))),
		rest: append(s.rest, rest...)}
	list := func(paths []string) (list []picture) {
		for _, p := range paths {
			class, _ := slices.BinarySearch(a.classes, l.labels[p])
			list = append(list, picture{p, class})
		}
		slices.SortStableFunc(list, func(a, b picture) int { return a.class - b.class })
		return list
	}
	if a.train, a.held = list(s.train), list(s.held); len(a.held) == 0 {
		a.holdOut()
	}
	a.notes = []string{"the classes come from " + someNames(l.tables, "")}
	if len(l.missing) > 0 {
		a.notes = append(a.notes, "labelled, but not found: "+someNames(l.missing, ""))
	}
	return a, nil
}

// hasTable reports whether a folder has a file that may be a table of labels.
func hasTable(folder string) bool {
	names, _ := entries(folder) // listing the pictures reports any error
	return slices.ContainsFunc(names, mayHoldLabels)
}

func mayHoldLabels(path string) bool {
	return slices.Contains(strings.Fields(".csv .tsv .xlsx .parquet .jsonl"), strings.ToLower(filepath.Ext(path)))
}

// adds reports whether a has classes for most of the pictures of b that b doesn't show, by whatever names.
func (a *imageFolder) adds(b *imageFolder) bool {
	class, pairs := map[string]int{}, map[[2]int]bool{}
	for _, p := range slices.Concat(a.train, a.held) {
		class[p.path] = p.class
	}
	all := slices.Concat(b.train, b.held)
	for _, p := range all {
		if c, ok := class[p.path]; ok {
			pairs[[2]int{c, p.class}] = true
		}
	}
	return 2*len(class) > len(all) && (len(pairs) > len(a.classes) || len(pairs) > len(b.classes))
}

// A labeller matches the rows of tables to pictures.
type labeller struct {
	named           map[string][]string // the pictures that a path or a name may mean
	labels, parts   map[string]string   // by picture
	tables, missing []string
}

func (l *labeller) read(ctx context.Context, path string) (err error) {
	file := &recordFile{limit: maxRecord}
	if format := tableFormat(path, hasLabels); format != table.None {
		file, err = openTable(ctx, path, format, hasLabels)
	} else {
		file.input, err = openText(ctx, path)
	}
	if err != nil {
		return err
	}
	defer func() { file.Close() }()
	rows := 0
	return file.each(ctx, func(line int, value []byte, bad error) error {
		var row map[string]json.RawMessage
		if bad == nil && value[0] == '"' {
			bad = rowError(value)
		} else if bad == nil {
			bad = json.Unmarshal(value, &row)
		}
		name, label := fileAndLabel(slices.Sorted(maps.Keys(row)))
		switch {
		case name == "" && rows == 0 && !file.table:
			return &table.HeaderError{}
		case bad == nil && name != "":
			if rows++; rows == 1 {
				l.tables = append(l.tables, path)
			}
			bad = l.add(path, cell(row[name]), cell(row[label]))
		}
		if bad != nil {
			return file.errorf("%s: %w", file.place(line), bad)
		}
		return nil
	})
}

// cell returns a JSON string's text, or any other value as it is written.
func cell(value json.RawMessage) (text string) {
	if json.Unmarshal(value, &text) != nil {
		return string(value)
	}
	return text
}

func (l *labeller) add(table, name, label string) error {
	name = filepath.FromSlash(strings.ReplaceAll(name, `\`, "/"))
	found := l.named[filepath.Join(filepath.Dir(table), name)]
	part := partOfPath(filepath.Base(table))
	if found == nil {
		if found = l.named[filepath.Base(name)]; len(found) > 1 { // train.csv means the one in the folder train
			found, _ = partition(found, func(p string) bool { return l.parts[p] == part })
		}
	}
	switch {
	case len(l.named[filepath.Base(name)]) == 0:
		l.missing = append(l.missing, name)
	case len(found) != 1:
		return fmt.Errorf("several pictures are called %.80q: give the path from the table's folder", name)
	case l.labels[found[0]] != "" && l.labels[found[0]] != label, strings.ContainsAny(label, "[\n"):
		return fmt.Errorf("%.80q has several classes: give each picture one", name)
	case label != "":
		if l.labels[found[0]] = label; part != "" {
			l.parts[found[0]] = part
		}
	}
	return nil
}
