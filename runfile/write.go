package runfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Canonical returns a stable encoding of r, from which the run id is derived. Equal runs have equal encodings, however
// their files are formatted. Local paths, About and By are not included.
func (r Run) Canonical() []byte {
	var b bytes.Buffer
	b.WriteString("shoal run file 1\n")
	for _, line := range r.lines() {
		b.WriteString(line + "\n")
	}
	return b.Bytes()
}

// lines returns "key=value" for each key of the canonical form.
func (r Run) lines() (lines []string) {
	for _, f := range fields(&r) {
		if !f.off && !f.local && !f.remark && !f.implicit {
			lines = append(lines, f.key+"="+f.text())
		}
	}
	return lines
}

// Result returns the "key=value" lines of [Run.Canonical] that define what is trained: all except the mesh, wire,
// checkpoint and trust sections. A run can resume from a checkpoint of any run with the same Result.
func (r Run) Result() []string {
	return slices.DeleteFunc(r.lines(), func(line string) bool {
		section, _, _ := strings.Cut(line, ".")
		return section == "mesh" || section == "wire" || section == "checkpoint" || section == "trust"
	})
}

// Marshal formats r as a run file with a comment on each key. If r is valid, [Parse] reads it back unchanged.
func Marshal(r Run) []byte {
	var b bytes.Buffer
	b.WriteString("# A Shoal run file. `shoal init` shows the defaults; docs/reference/run-file.md explains each key.\n\n")
	section := ""
	for _, f := range fields(&r) {
		if f.off || f.local && f.zero() || f.remark && f.text() == "" {
			continue
		}
		at, key, inner := strings.Cut(f.key, ".")
		indent := ""
		if inner {
			indent = "  "
			if at != section {
				fmt.Fprintf(&b, "\n%s:\n", at)
				section = at
			}
		} else {
			key = at
		}
		comment := f.help
		if strings.HasPrefix(f.allowed, "`") {
			comment += " (" + f.allowed + ")"
		}
		fmt.Fprintf(&b, "%-26s# %s\n", indent+key+": "+f.scalar(), strings.ReplaceAll(comment, "`", ""))
	}
	return b.Bytes()
}

// scalar formats the value as YAML. A string that would parse as a number or a boolean is quoted.
func (f *field) scalar() string {
	text := f.text()
	if f.local && strings.Contains(text, "\n") { // several paths
		if list, err := json.Marshal(strings.Split(text, "\n")); err == nil {
			return string(list) + " "
		}
	}
	if _, isText := f.value.(*string); isText && !f.unquoted {
		if quoted, err := yaml.Marshal(text); err == nil {
			return strings.TrimSpace(string(quoted)) + " "
		}
	}
	return text + " "
}
