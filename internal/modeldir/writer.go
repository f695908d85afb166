package modeldir

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/internal/task"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// Writer writes the final model to a folder as it arrives, unit by unit. Existing files stay untouched until Finish.
type Writer struct {
	Dir      string
	OnStart  func()                                  // called before the first tensor, if set
	Spare    func(why error) (dir string, err error) // supplies another folder if one fails; may be nil
	Moved    error                                   // why the model went to a spare folder, or nil
	OnNotice func(text string)                       // told about files that were already in the folder, if set

	model      model.Model
	half       bool // write BF16 instead of float32
	companions *companions
	file       *safetensors.Writer // nil until there is a folder
	err        error               // the first failure; the run continues without this copy
}

// Create creates the model's file in dir. Call Check on dir first. If dir is empty, the Writer asks Spare for a folder
// when a tensor arrives. It reads the parent's files now, because the peers that have them may be gone by the end.
func Create(dir string, t *task.Task) (*Writer, error) { return create(dir, t, false) }

func create(dir string, t *task.Task, half bool) (w *Writer, err error) {
	w = &Writer{Dir: dir, model: t.Model, half: half}
	if w.companions, err = newCompanions(t); err == nil && dir != "" {
		w.file, err = w.createWeights(dir)
	}
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Writer) createWeights(dir string) (*safetensors.Writer, error) {
	var list []safetensors.Tensor
	dtype := safetensors.F32
	if w.half {
		dtype = safetensors.BF16
	}
	for _, u := range w.model.Units() {
		for _, p := range u.Params {
			list = append(list, safetensors.Tensor{Name: p.Name, DType: dtype, Shape: p.Shape})
		}
	}
	path := filepath.Join(dir, w.companions.layout.weights)
	// This peer may have inherited the folder from one that was killed. A leftover is no reason to lose the model.
	_ = safetensors.RemoveStale(path)
	return safetensors.Create(path, list, map[string]string{"format": "pt"})
}

// move switches to a spare folder. Its argument is the error from the previous folder, or nil if there was no folder.
func (w *Writer) move(why error) error {
	if w.Spare == nil {
		return why
	}
	for last := why; ; {
		dir, err := w.Spare(last)
		if err != nil {
			return cmp.Or(why, err)
		}
		if w.file == nil {
			w.file, err = w.createWeights(dir)
		} else {
			err = w.file.Move(filepath.Join(dir, w.companions.layout.weights))
		}
		if err == nil {
			w.Dir, w.Moved = dir, cmp.Or(w.Moved, why)
			return nil
		}
		durable.RemoveEmpty(dir)
		last = err
	}
}

// Add writes a tensor. It leaves failures for Finish to report, because the others need this peer until the run ends.
func (w *Writer) Add(p model.Param, values []float32) error {
	if w.OnStart != nil {
		w.OnStart()
		w.OnStart = nil
	}
	if w.err == nil && w.file == nil {
		w.err = w.move(nil)
	}
	if w.err == nil {
		err := w.addAt(p.Name, 0, values)
		for err != nil {
			if w.err = w.move(err); w.err != nil {
				break
			}
			err = w.addAt(p.Name, 0, values)
		}
	}
	return nil
}

// addAt writes a tensor's values, starting at element first.
func (w *Writer) addAt(name string, first int, values []float32) error {
	if !w.half {
		return w.file.WriteAt(name, first, kernel.Bytes(values))
	}
	half := make([]uint16, len(values))
	for i, v := range values {
		half[i] = ref.ToBF16(v)
	}
	return w.file.WriteAt(name, first, kernel.Bytes(half))
}

// Finish gives the files their final names once all are on disk. A crash between the renames leaves a state hash
// in config.json that doesn't match the model, which readers detect. If the model can't be put in its folder, it is
// kept elsewhere and the error says where.
func (w *Writer) Finish(runID, stateHash string) error {
	lost := func(err error) error { return fmt.Errorf("the trained model was not written: %w", err) }
	if w.err != nil {
		return lost(w.err)
	}
	w.companions.complete(runID, stateHash, w.notice)
	files := w.companions.files
	paths, err := w.write(files)
	for err != nil {
		if failed := w.move(err); failed != nil {
			return lost(failed)
		}
		paths, err = w.write(files)
	}
	defer removeAll(maps.Clone(paths)) // already renamed if all went well
	if err = w.place(paths, w.Dir); err == nil {
		return nil
	}
	// Windows refuses to replace the old model while another program has it open.
	other, failed := durable.NewFolder(filepath.Join(w.Dir, "new"))
	if failed == nil {
		failed = w.place(paths, other)
	}
	if failed != nil {
		return fmt.Errorf("the trained model is in %s, move it away before the next run: it can't be renamed: %w",
			w.file.Keep(), err)
	}
	return fmt.Errorf("the trained model is in %s, since it can't be put into %s: %w", other, w.Dir, err)
}

// write puts the weights and the given files on disk under temporary names, and returns the files' paths by name.
func (w *Writer) write(files map[string][]byte) (map[string]string, error) {
	if err := w.file.Finish(); err != nil {
		return nil, err
	}
	paths := map[string]string{}
	for name, content := range files {
		path, err := durable.WriteBeside(filepath.Join(w.Dir, name), content, 0o666)
		if err != nil {
			removeAll(paths)
			return nil, err
		}
		paths[name] = path
	}
	return paths, nil
}

func removeAll(paths map[string]string) {
	for _, path := range paths {
		os.Remove(path)
	}
}

// place moves all files into a folder and updates their paths. An earlier model leaves with all its files, since a
// tokenizer or template left behind would be taken for the new model's.
func (w *Writer) place(paths map[string]string, dir string) error {
	defer durable.TakeTurn(dir)() // two runs may end at once
	old := previous(dir)
	if old.RunFile != "" && !w.isThere(dir, old) {
		if err := w.keepEarlier(dir, old); err != nil {
			return err
		}
		old = Config{}
	}
	if err := w.backUp(dir, old); err != nil {
		return err
	}
	if err := w.file.Place(filepath.Join(dir, w.companions.layout.weights)); err != nil {
		return err
	}
	// The configuration comes last and completes the model.
	for _, name := range slices.Backward(folderFiles) {
		if path := filepath.Join(dir, name); paths[name] != "" {
			if err := durable.Place(paths[name], path); err != nil {
				return err
			}
			paths[name] = path
		}
	}
	return nil
}

// Abort removes an unfinished model.
func (w *Writer) Abort() {
	if w.file != nil {
		w.file.Abort()
	}
}
