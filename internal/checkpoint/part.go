package checkpoint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"shoal/fsdp"
)

// A member that can't count on the others saves all that it holds, and a record of that: a part. Parts of one step that
// cover the model get a manifest, and are then a checkpoint like any other.

// partsFile marks a step's folder before a part is written to it. Members write parts at the same time and without
// knowing of each other, so no single file of such a folder is ever removed.
const partsFile = "parts"

var partName = regexp.MustCompile(`^part\.[0-9a-z]{1,32}\.json$`)

// record describes a part. Its Position has no state hash.
type record struct {
	Manifest
	Cover [][]node `json:"cover"` // the hashes of its parameters, from which the state hash is joined
}

// node is an fsdp.Node as stored.
type node struct {
	Level uint8     `json:"level"`
	Index uint32    `json:"index"`
	Hash  fsdp.Hash `json:"hash"`
}

// Holder is the state that a member holds: an fsdp.Engine.
type Holder interface {
	Step() int
	Holds() (some, all bool)
	SaveHeld(save func(*fsdp.Part) ([]fsdp.SavedFile, error), rest bool) (*fsdp.Held, error)
}

// SaveHeld saves all that a member holds, unless the folder has the whole checkpoint of that step already. It reports
// whether the folder has it afterwards. It removes nothing: members that share the folder may need the older ones.
func (s *Saver) SaveHeld(h Holder) (whole bool, err error) { return s.savePart(h, false) }

func (s *Saver) savePart(h Holder, rest bool) (whole bool, err error) {
	dir := stepFolder(s.Dir, h.Step())
	if isWhole(dir, h.Step()) {
		return true, nil
	}
	if some, _ := h.Holds(); !some {
		return false, nil
	}
	if err := s.begin(h.Step()); err != nil {
		return false, err
	}
	if err := writeFile(filepath.Join(dir, partsFile), nil); err != nil {
		return false, err
	}
	tag := newTag()
	held, err := h.SaveHeld(func(p *fsdp.Part) ([]fsdp.SavedFile, error) { return s.write(p, tag) }, rest)
	if err == nil {
		err = s.writeRecord(held, filepath.Join(dir, "part."+tag+".json"))
	}
	if err != nil {
		own, _ := os.ReadDir(dir) // the disk may be full, so give back what was taken
		for _, f := range own {
			if m := fileName.FindStringSubmatch(f.Name()); m != nil && m[2] == "."+tag {
				os.Remove(filepath.Join(dir, f.Name()))
			}
		}
		return false, err
	}
	return joinParts(dir, h.Step(), s.Layout)
}

func (s *Saver) writeRecord(held *fsdp.Held, path string) error {
	p := record{Manifest: *newManifest(s.Run, &fsdp.Saved{Position: held.Position, Files: held.Files})}
	for _, vector := range held.Cover {
		nodes := []node{}
		for _, n := range vector {
			nodes = append(nodes, node{n.Level, n.Index, n.Hash})
		}
		p.Cover = append(p.Cover, nodes)
	}
	text, _, err := seal(p)
	if err != nil {
		return err
	}
	return writeFile(path, text)
}

// joinParts writes a step's manifest if its parts cover the model. It reports whether the checkpoint is whole.
func joinParts(dir string, step int, layout *fsdp.Layout) (whole bool, err error) {
	if isWhole(dir, step) {
		return true, nil
	}
	m := joinAny(readParts(dir, step), layout)
	if m == nil {
		return false, nil
	}
	text, _, err := m.encode()
	if err == nil {
		err = writeFile(filepath.Join(dir, manifestFile), text)
	}
	return err == nil, err
}

// joinAny returns a manifest for parts of one start that cover the model, or nil. Without exact arithmetic, two starts
// of a run may differ at the same step.
func joinAny(parts []*record, layout *fsdp.Layout) *Manifest {
	for _, first := range parts {
		same := slices.DeleteFunc(slices.Clone(parts), func(p *record) bool { return p.ID != first.ID })
		if m := join(same, layout); m != nil {
			return m
		}
	}
	return nil
}

// join returns the manifest of parts, or nil if they don't cover the model.
func join(parts []*record, layout *fsdp.Layout) *Manifest {
	m := parts[0].Manifest
	m.Files = nil
	var covers [][][]fsdp.Node
	history := false
	for _, p := range parts {
		cover := make([][]fsdp.Node, len(p.Cover))
		for v, nodes := range p.Cover {
			for _, n := range nodes {
				cover[v] = append(cover[v], fsdp.Node{Level: n.Level, Index: n.Index, Hash: n.Hash})
			}
		}
		covers = append(covers, cover)
		for _, f := range p.Files {
			if !slices.Contains(m.Files, f) && !(history && isHistory(f.Name)) {
				m.Files, history = append(m.Files, f), history || isHistory(f.Name)
			}
		}
	}
	var ok bool
	if m.StateHash, ok = layout.Covered(covers); !ok || m.check() != nil {
		return nil
	}
	return &m
}

// readParts returns the parts in a step's folder that are undamaged and have all their files.
func readParts(dir string, step int) (parts []*record) {
	for _, text := range listingOf(dir, step).Parts {
		if p := decodePart(text, step); p != nil && (&Entry{Path: dir, Manifest: &p.Manifest}).present() == nil {
			parts = append(parts, p)
		}
	}
	return parts
}

// decodePart returns nil unless text is the undamaged record of a part of this step.
func decodePart(text []byte, step int) *record {
	p := new(record)
	_, err := unseal(text, p)
	foreign := func(f File) bool { return !fileName.MatchString(f.Name) }
	if err != nil || p.Version != version || p.Step != step || slices.ContainsFunc(p.Files, foreign) {
		return nil
	}
	return p
}

// isWhole reports whether a step's folder has a manifest and all its files. It doesn't verify them.
func isWhole(dir string, step int) bool {
	e := Entry{Path: dir}
	e.Manifest, _, e.Err = readManifest(dir, step)
	return e.Whole()
}

// Whole reports whether the folder has all the checkpoint's files. It doesn't verify them.
func (e *Entry) Whole() bool { return e.Err == nil && e.present() == nil }

func marked(dir, mark string) bool {
	_, err := os.Stat(filepath.Join(dir, mark))
	return err == nil
}
