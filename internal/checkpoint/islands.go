package checkpoint

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"shoal/fsdp"
	"shoal/internal/durable"
	"shoal/internal/island"
	"shoal/internal/safetensors"
	"shoal/kernel"
	"shoal/model"
)

// The checkpoint of a run on islands is the start of a round. Every site has all of it, so each saves a whole
// checkpoint. They write the same bytes under the same names, so they may share a folder.

const updateName = "update"

func isUpdate(name string) bool { return strings.HasPrefix(name, updateName+".") }

// SaveStart writes a whole checkpoint and removes older ones. It reads only the history from p.
func (s *Saver) SaveStart(r *island.Run, start *island.Start, p *fsdp.Part) error {
	if s.has(start) {
		return nil
	}
	// Another site that finishes first removes this one's unfinished files.
	if err := s.writeStart(r, start, p); err != nil && !s.has(start) {
		return err
	}
	s.tidyUp(start.Position.Step)
	return nil
}

// has reports whether the folder has the checkpoint of start, or a later one.
func (s *Saver) has(start *island.Start) bool {
	entries, _ := List(s.Dir) // writing reports any error
	return slices.ContainsFunc(entries, func(e Entry) bool {
		return e.Err == nil && (e.Manifest.Start == start.Hash.String() || e.Step > start.Position.Step)
	})
}

func (s *Saver) writeStart(r *island.Run, start *island.Start, p *fsdp.Part) error {
	if err := checkRoom(s.Dir, r.StartSize()); s.Frugal && err != nil {
		return err
	}
	dir := stepFolder(s.Dir, start.Position.Step)
	if err := s.begin(start.Position.Step); err != nil {
		return err
	}
	saved := &fsdp.Saved{Position: start.Position}
	tag := start.Hash.String()[:tagLetters]
	// A site that joined late may not know the whole history.
	past := append(fmt.Append(nil, p.Losses, p.StepHashes, p.Evaluations), p.Story...)
	pastTag := fsdp.Hash(sha256.Sum256(past)).String()[:tagLetters]
	for _, f := range []struct {
		name  string
		write func(path string) error
	}{
		{"unit-0000.rank-00." + tag, func(path string) error { return s.writeParams(path, r, start) }},
		{updateName + "." + tag, func(path string) error { return writeUpdate(path, r, start) }},
		{historyName + "." + pastTag, func(path string) error { return writeHistory(path, p) }},
	} {
		write := func(path string) error { // under a name of its own first, so that no other site disturbs it
			own := filepath.Join(dir, updateName+"."+newTag()+".safetensors")
			if err := f.write(own); err != nil {
				return err
			}
			return durable.Rename(own, path)
		}
		if err := addFile(&saved.Files, dir, f.name+".safetensors", write); err != nil {
			return err
		}
	}
	m := newManifest(s.Run, saved)
	m.Version, m.Start = withIslands, start.Hash.String()
	text, _, err := m.encode()
	if err != nil {
		return err
	}
	return errors.Join(durable.SyncFolder(s.Dir), writeFile(filepath.Join(dir, manifestFile), text))
}

func (s *Saver) writeParams(path string, r *island.Run, start *island.Start) error {
	var tensors []safetensors.Tensor
	metadata := map[string]string{}
	_ = r.EachTensor(start, func(p model.Param, values []float32) error {
		name := prefix[fsdp.Params] + p.Name
		tensors = append(tensors, safetensors.Tensor{Name: name, DType: safetensors.F32, Shape: []int{len(values)}})
		metadata[firstKey+p.Name] = "0"
		return nil
	})
	w, err := safetensors.Create(path, tensors, metadata)
	if err != nil {
		return err
	}
	defer w.Abort()
	err = r.EachTensor(start, func(p model.Param, values []float32) error {
		if s.Wrote != nil {
			s.Wrote()
		}
		return w.WriteAt(prefix[fsdp.Params]+p.Name, 0, kernel.Bytes(values))
	})
	if err != nil {
		return err
	}
	return w.Close()
}

func writeUpdate(path string, r *island.Run, start *island.Start) error {
	_, size := r.Sizes()
	bytes := safetensors.Tensor{Name: updateName, DType: safetensors.U8, Shape: []int{int(size)}}
	w, err := safetensors.Create(path, []safetensors.Tensor{bytes}, nil)
	if err != nil {
		return err
	}
	defer w.Abort()
	at := 0
	for _, piece := range start.Update {
		if err := w.WriteAt(updateName, at, piece); err != nil {
			return err
		}
		at += len(piece)
	}
	return w.Close()
}

// Start reads the checkpoint of a run on islands.
func (c *Checkpoint) Start(r *island.Run) (*island.Start, error) {
	var hash island.Hash
	i := slices.IndexFunc(c.Manifest.Files, func(f File) bool { return isUpdate(f.Name) })
	if i < 0 || hash.UnmarshalText([]byte(c.Manifest.Start)) != nil {
		return nil, fmt.Errorf("%s is not the checkpoint of a run on islands", c.Path)
	}
	params, err := r.ReadParams(func(name string, first int, dst []float32) error {
		return c.Read(fsdp.Params, name, first, dst)
	})
	if err == nil {
		err = c.trust(c.Manifest.Files[i].Name)
	}
	update, at := make([][]byte, r.Pieces()), 0
	for i := 0; i < len(update) && err == nil; i++ {
		update[i] = make([]byte, r.UpdateSize(i))
		err = c.file.ReadAt(updateName, at, update[i])
		at += len(update[i])
	}
	if err != nil {
		return nil, err
	}
	start, err := r.Assemble(hash, c.Manifest.Position, params, update)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", c.Path, err)
	}
	return start, nil
}
