package shoal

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

// output writes the final model to a folder as it arrives, unit by unit. Existing files stay untouched until Finish.
type output struct {
	Dir     string
	model   model.Model
	Classes []string                                // class names by label; may be nil
	file    *safetensors.Writer                     // nil until there is a folder
	OnStart func()                                  // called before the first tensor, if set
	Spare   func(why error) (dir string, err error) // supplies another folder if one fails; may be nil
	Moved   error                                   // why the model went to a spare folder, or nil
	err     error                                   // the first failure; the run continues without this copy
}

// newOutput creates the model's file in dir. Call Check on dir first.
func newOutput(dir string, m model.Model) (*output, error) {
	f, err := createModel(dir, m)
	if err != nil {
		return nil, err
	}
	return &output{Dir: dir, model: m, file: f}, nil
}

func createModel(dir string, m model.Model) (*safetensors.Writer, error) {
	var list []safetensors.Tensor
	for _, u := range m.Units() {
		for _, p := range u.Params {
			list = append(list, safetensors.Tensor{Name: p.Name, DType: safetensors.F32, Shape: p.Shape})
		}
	}
	return safetensors.Create(filepath.Join(dir, modelFile), list, map[string]string{"format": "pt"})
}

// move switches to a spare folder. why is the failure in the previous folder, or nil if there was no folder.
func (o *output) move(why error) error {
	if o.Spare == nil {
		return why
	}
	for last := why; ; {
		dir, err := o.Spare(last)
		if err != nil {
			return cmp.Or(why, err)
		}
		if o.file == nil {
			o.file, err = createModel(dir, o.model)
		} else {
			err = o.file.Move(filepath.Join(dir, modelFile))
		}
		if err == nil {
			o.Dir, o.Moved = dir, cmp.Or(o.Moved, why)
			return nil
		}
		os.Remove(dir)
		last = err
	}
}

// Add writes a tensor. It leaves failures for Finish to report, because the others need this peer until the run ends.
func (o *output) Add(p model.Param, values []float32) error {
	if o.OnStart != nil {
		o.OnStart()
		o.OnStart = nil
	}
	if o.err == nil && o.file == nil {
		o.err = o.move(nil)
	}
	if o.err == nil {
		err := o.addAt(p, 0, values)
		for err != nil {
			if o.err = o.move(err); o.err != nil {
				break
			}
			err = o.addAt(p, 0, values)
		}
	}
	return nil
}

// addAt writes a tensor's values, starting at element first.
func (o *output) addAt(p model.Param, first int, values []float32) error {
	return o.file.WriteAt(p.Name, first, kernel.Bytes(values))
}

// Finish gives both files their final names once both are on disk. A crash between the two renames leaves a state hash
// in config.json that doesn't match the model, which readers detect. If the model can't be put in its folder, it is
// kept elsewhere and the error says where.
func (o *output) Finish(run RunFile, learned *data.Identity, runID, stateHash string) error {
	lost := func(err error) error { return fmt.Errorf("the trained model was not written: %w", err) }
	if o.err != nil {
		return lost(o.err)
	}
	run.Data.Path = "" // a local path is private
	c := describeModel(run.Model)
	c.RunFile, c.RunID, c.StateHash, c.Data = string(runfile.Marshal(run)), runID, stateHash, learned
	for i, name := range o.Classes {
		if c.Classes == nil {
			c.Classes = map[string]string{}
		}
		c.Classes[strconv.Itoa(i)] = name
	}
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return lost(err)
	}
	config, err := o.write(text)
	for err != nil {
		if failed := o.move(err); failed != nil {
			return lost(failed)
		}
		config, err = o.write(text)
	}
	defer os.Remove(config) // already renamed if all went well
	if err = o.place(config, o.Dir); err == nil {
		return nil
	}
	// Windows refuses to replace the old model while another program has it open.
	other, failed := durable.NewFolder(filepath.Join(o.Dir, "new"))
	if failed == nil {
		failed = o.place(config, other)
	}
	if failed != nil {
		return fmt.Errorf("the trained model is in %s, move it away before the next run: it can't be renamed: %w",
			o.file.Keep(), err)
	}
	return fmt.Errorf("the trained model is in %s, since it can't be put into %s: %w", other, o.Dir, err)
}

// write puts both files on disk under temporary names.
func (o *output) write(text []byte) (config string, err error) {
	if err := o.file.Finish(); err != nil {
		return "", err
	}
	return durable.WriteBeside(filepath.Join(o.Dir, configFile), append(text, '\n'), 0o666)
}

// place puts both files into a folder.
func (o *output) place(config, dir string) error {
	if err := o.file.Place(filepath.Join(dir, modelFile)); err != nil {
		return err
	}
	return durable.Place(config, filepath.Join(dir, configFile))
}

// Abort removes an unfinished model.
func (o *output) Abort() {
	if o.file != nil {
		o.file.Abort()
	}
}
