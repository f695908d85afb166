package runfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"shoal/internal/text"
)

// MaxBytes is the maximum size of a run file.
const MaxBytes = 1 << 20

// Parse parses and validates a run file. A missing key gets its default, adjusted where necessary to agree with the
// keys that are present. Any error is of type [Faults] and lists every fault in the file.
func Parse(file []byte) (Run, error) { return Read(file).Run() }

// Read parses a run file into a draft, without filling in missing keys. [Draft.Run] reports any faults.
func Read(file []byte) *Draft {
	file = text.UTF8(file)
	d := read(file)
	if d.broken != nil || len(d.faults) > 0 {
		if usual := asciiSpaces(file); !bytes.Equal(usual, file) {
			return read(usual)
		}
	}
	return d
}

func read(file []byte) *Draft {
	d := newDraft()
	root, err := document(file)
	if err != nil {
		d.broken = err
		return d
	}
	p := parser{Draft: d, fields: map[string]*field{}, listed: map[string]bool{}}
	list := fields(&d.run)
	for i := range list {
		p.fields[list[i].key] = &list[i]
	}
	p.mapping("", root)
	d.alone, _ = d.complete()
	return d
}

// document returns the root of the only YAML document in text. It does not expand aliases.
func document(text []byte) (*yaml.Node, *Fault) {
	if len(text) > MaxBytes {
		return nil, &Fault{Problem: fmt.Sprintf("a run file may be at most %d MiB; %s", MaxBytes>>20, dataHint)}
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, second yaml.Node
	switch err := d.Decode(&doc); {
	case errors.Is(err, io.EOF) || err == nil && (len(doc.Content) == 0 || doc.Content[0].Tag == "!!null"):
		return nil, &Fault{Problem: "it is empty"}
	case err != nil:
		return nil, syntaxFault(text, err)
	}
	switch err := d.Decode(&second); {
	case errors.Is(err, io.EOF):
		return doc.Content[0], nil
	case err != nil:
		return nil, syntaxFault(text, err)
	}
	return nil, &Fault{Line: second.Line, Problem: "a second document begins, only one is allowed"}
}

// A parser fills a draft from YAML nodes.
type parser struct {
	*Draft
	fields map[string]*field
	listed map[string]bool // sections whose keys have already been listed in a fault
}

// fault records a fault, unless it is a duplicate.
func (p *parser) fault(line int, key, problem string, args ...any) {
	if f := (Fault{Line: line, Key: key, Problem: fmt.Sprintf(problem, args...)}); !slices.Contains(p.faults, f) {
		p.faults = append(p.faults, f)
	}
}

// mapping reads the keys of one section; the whole file is the section "".
func (p *parser) mapping(section string, n *yaml.Node) {
	if p.rejectUnsupported(section, n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		if section == "" {
			p.fault(n.Line, "", "a run file has sections such as `train: {steps: 100}`, this has none")
		} else {
			p.fault(n.Line, section, "is a section, write it as `%s: {key: value, ...}`, with the keys %s",
				section, strings.Join(keysIn(section), ", "))
		}
		return
	}
	if section == "" && p.rejectOtherFile(n) {
		return
	}
	if section == "lora" && len(n.Content) == 0 { // any other empty section means its defaults, but these turn LoRA off
		p.fault(n.Line, section, "is empty, write `lora: {rank: %d}` or leave it out", defaultRank)
	}
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		if p.rejectUnsupported(section, k) || p.rejectSplitNumber(k, v) {
			continue
		}
		key := k.Value
		if section != "" {
			key = section + "." + key
		}
		if k.Kind == yaml.ScalarNode {
			if lines[key] != 0 {
				p.fault(k.Line, "", "key %s appears twice, first on line %d", short(key), lines[key])
				continue
			}
			lines[key] = k.Line
		}
		known := k.Kind == yaml.ScalarNode && (section != "" || !strings.Contains(key, "."))
		switch {
		case known && p.fields[key] != nil:
			p.value(p.fields[key], k, v)
		case known && section == "" && slices.Contains(sections(), key):
			p.mapping(key, v)
		default:
			p.rejectUnknown(section, key, k)
		}
	}
}

// rejectSplitNumber records a fault and returns true if a comma has split a number. YAML reads {steps: 1,000} as two
// keys, steps and 000.
func (p *parser) rejectSplitNumber(k, v *yaml.Node) bool {
	if k.Value == "" || strings.Trim(k.Value, "0123456789") != "" || v.ShortTag() != "!!null" {
		return false
	}
	p.fault(k.Line, "", "a comma ends a value: write 1000 for 1,000, and 0.002 for 0,002")
	return true
}

// rejectOtherFile records a fault and returns true if the file has several keys and none resembles a run file key.
func (p *parser) rejectOtherFile(n *yaml.Node) bool {
	var keys []string
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i].Value
		if key != "" && (nearSection(key) != "" || SuggestKey("", key) != "") {
			return false
		}
		keys = append(keys, short(key))
	}
	if len(keys) < 2 {
		return false
	}
	p.fault(n.Line, "", "this is not a run file: it has the keys %s instead of %s",
		strings.Join(keys[:min(3, len(keys))], ", "), strings.Join(sections(), ", "))
	return true
}

// rejectUnknown records a fault for an unknown key. It suggests a similar key, or else lists the valid ones.
func (p *parser) rejectUnknown(section, key string, k *yaml.Node) {
	where, keys := "a run file", sections()
	if section != "" {
		where, keys = section, keysIn(section)
	} else if near := nearSection(key); near != "" {
		p.fault(k.Line, "", "unknown key %s, use %s", short(key), near)
		return
	}
	if near := SuggestKey(section, strings.TrimPrefix(key, section+".")); near != "" && k.Kind == yaml.ScalarNode {
		at, inner, _ := strings.Cut(near, ".")
		if at != section {
			inner = fmt.Sprintf("`%s: {%s: ...}`", at, inner)
		}
		p.fault(k.Line, "", "unknown key %s, use %s", short(key), inner)
		return
	}
	if p.listed[section] {
		p.fault(k.Line, "", "unknown key %s", short(key))
		return
	}
	p.listed[section] = true
	if most := 22; len(keys) > most { // the rest are for few models
		keys = append(keys[:most:most], "and more")
	}
	p.fault(k.Line, "", "unknown key %s, %s has %s", short(key), where, strings.Join(keys, ", "))
}

// joinLines turns a list of paths or words into a string with one on each line. It returns any other list unchanged.
func joinLines(list *yaml.Node) *yaml.Node {
	var paths []string
	for _, item := range list.Content {
		if item.Kind != yaml.ScalarNode || item.Anchor != "" || item.Value == "" || strings.Contains(item.Value, "\n") {
			return list
		}
		paths = append(paths, item.Value)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: strings.Join(paths, "\n"), Line: list.Line}
}

// value reads the value of one key.
func (p *parser) value(f *field, k, v *yaml.Node) {
	if p.rejectUnsupported(f.key, v) {
		return
	}
	if (f.local || f.words) && v.Kind == yaml.SequenceNode {
		v = joinLines(v)
	}
	switch {
	case v.Kind == yaml.MappingNode:
		p.faults = append(p.faults, f.refuse("a mapping", v.Line))
	case v.Kind == yaml.SequenceNode:
		p.faults = append(p.faults, f.refuse("a list", v.Line))
	case v.ShortTag() == "!!null":
		p.fault(v.Line, f.key, "has no value, give it one or leave it out")
	case f.local && v.Style&yaml.DoubleQuotedStyle != 0 && strings.ContainsFunc(v.Value, isControl):
		p.fault(v.Line, f.key, backslash)
	case !f.trySet(v.Value):
		p.faults = append(p.faults, f.refuse(v.Value, v.Line))
	default:
		p.lines[f.key] = k.Line
	}
}

// rejectUnsupported records a fault and returns true if n has an anchor, an alias or a tag.
func (p *parser) rejectUnsupported(key string, n *yaml.Node) bool {
	switch {
	case n.Kind == yaml.AliasNode || n.Anchor != "":
		p.fault(n.Line, key, "anchors and aliases (& and *) are not allowed")
	case n.Style&yaml.TaggedStyle != 0:
		p.fault(n.Line, key, "tags (!) are not allowed")
	default:
		return false
	}
	return true
}

// sections returns the top-level keys of a run file. Those that are only for people come last.
func sections() (keys []string) {
	var remarks []string
	for _, f := range fields(new(Run)) {
		if at, _, _ := strings.Cut(f.key, "."); f.remark {
			remarks = append(remarks, at)
		} else if !slices.Contains(keys, at) {
			keys = append(keys, at)
		}
	}
	return append(keys, remarks...)
}

// nearSection returns the top-level key that key may be a typo of, or "". Any short word is close to "by".
func nearSection(key string) string {
	if strings.EqualFold(key, "description") {
		return "about"
	}
	if near := text.Near(key, sections(), 2); near != "by" || strings.EqualFold(key, near) {
		return near
	}
	return ""
}

// keysIn returns the keys of a section.
func keysIn(section string) (keys []string) {
	for _, f := range fields(new(Run)) {
		if key, ok := strings.CutPrefix(f.key, section+"."); ok {
			keys = append(keys, key)
		}
	}
	return keys
}
