package modeldir

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/kernel"
	"shoal/model"
	"shoal/runfile"
)

// Writer writes the final model to a folder as it arrives, unit by unit. Existing files stay untouched until Finish.
type Writer struct {
	Dir     string
	Classes []string                                // class names by label; may be nil
	OnStart func()                                  // called before the first tensor, if set
	Spare   func(why error) (dir string, err error) // supplies another folder if one fails; may be nil
	Moved   error                                   // why the model went to a spare folder, or nil

	model model.Model
	file  *safetensors.Writer // nil until there is a folder
	err   error               // the first failure; the run continues without this copy
}

// Create creates the model's file in dir. Call Check on dir first.
func Create(dir string, m model.Model) (*Writer, error) {
	f, err := createModel(dir, m)
	if err != nil {
		return nil, err
	}
	return &Writer{Dir: dir, model: m, file: f}, nil
}

// Deferred returns a Writer that has no folder yet. It asks Spare for one if a tensor ever arrives.
func Deferred(m model.Model) *Writer { return &Writer{model: m} }

func createModel(dir string, m model.Model) (*safetensors.Writer, error) {
	var list []safetensors.Tensor
	for _, u := range m.Units() {
		for _, p := range u.Params {
			list = append(list, safetensors.Tensor{Name: p.Name, DType: safetensors.F32, Shape: p.Shape})
		}
	}
	return safetensors.Create(filepath.Join(dir, modelFile), list, map[string]string{"format": "pt"})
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
			w.file, err = createModel(dir, w.model)
		} else {
			err = w.file.Move(filepath.Join(dir, modelFile))
		}
		if err == nil {
			w.Dir, w.Moved = dir, cmp.Or(w.Moved, why)
			return nil
		}
		os.Remove(dir)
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
		err := w.addAt(p, 0, values)
		for err != nil {
			if w.err = w.move(err); w.err != nil {
				break
			}
			err = w.addAt(p, 0, values)
		}
	}
	return nil
}

// addAt writes a tensor's values, starting at element first.
func (w *Writer) addAt(p model.Param, first int, values []float32) error {
	return w.file.WriteAt(p.Name, first, kernel.Bytes(values))
}

// Finish gives both files their final names once both are on disk. A crash between the two renames leaves a state hash
// in config.json that doesn't match the model, which readers detect. If the model can't be put in its folder, it is
// kept elsewhere and the error says where.
func (w *Writer) Finish(run runfile.Run, learned *data.Identity, runID, stateHash string) error {
	lost := func(err error) error { return fmt.Errorf("the trained model was not written: %w", err) }
	if w.err != nil {
		return lost(w.err)
	}
	run = run.WithoutPaths()
	c := describeModel(run.Model)
	c.RunFile, c.RunID, c.StateHash, c.Data = string(runfile.Marshal(run)), runID, stateHash, learned
	for i, name := range w.Classes {
		if c.Classes == nil {
			c.Classes = map[string]string{}
		}
		c.Classes[strconv.Itoa(i)] = name
	}
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return lost(err)
	}
	config, err := w.write(text)
	for err != nil {
		if failed := w.move(err); failed != nil {
			return lost(failed)
		}
		config, err = w.write(text)
	}
	defer os.Remove(config) // already renamed if all went well
	if err = w.place(config, w.Dir); err == nil {
		return nil
	}
	// Windows refuses to replace the old model while another program has it open.
	other, failed := durable.NewFolder(filepath.Join(w.Dir, "new"))
	if failed == nil {
		failed = w.place(config, other)
	}
	if failed != nil {
		return fmt.Errorf("the trained model is in %s, move it away before the next run: it can't be renamed: %w",
			w.file.Keep(), err)
	}
	return fmt.Errorf("the trained model is in %s, since it can't be put into %s: %w", other, w.Dir, err)
}

// write puts both files on disk under temporary names.
func (w *Writer) write(text []byte) (config string, err error) {
	if err := w.file.Finish(); err != nil {
		return "", err
	}
	return durable.WriteBeside(filepath.Join(w.Dir, configFile), append(text, '\n'), 0o666)
}

// place puts both files into a folder.
func (w *Writer) place(config, dir string) error {
	if err := w.file.Place(filepath.Join(dir, modelFile)); err != nil {
		return err
	}
	return durable.Place(config, filepath.Join(dir, configFile))
}

// Abort removes an unfinished model.
func (w *Writer) Abort() {
	if w.file != nil {
		w.file.Abort()
	}
}
