package shoal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/kernel"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
)

// The files of a trained model's folder.
const (
	modelFile  = "model.safetensors"
	configFile = "config.json"
)

// modelConfig is config.json: the usual keys of a GPT-2, so that other programs can load the model, and what Shoal needs
// to go on with it.
type modelConfig struct {
	ModelType     string          `json:"model_type"`
	Architectures []string        `json:"architectures,omitempty"`
	VocabSize     int             `json:"vocab_size,omitempty"`
	Positions     int             `json:"n_positions,omitempty"`
	Width         int             `json:"n_embd,omitempty"`
	Layers        int             `json:"n_layer,omitempty"`
	Heads         int             `json:"n_head,omitempty"`
	Activation    string          `json:"activation_function,omitempty"`
	Tied          bool            `json:"tie_word_embeddings,omitempty"`
	Begin         json.RawMessage `json:"bos_token_id,omitempty"`
	End           json.RawMessage `json:"eos_token_id,omitempty"`

	Classes map[string]string `json:"id2label,omitempty"` // names by number, in digits

	RunFile   string         `json:"shoal_run_file"`
	RunID     string         `json:"shoal_run_id"`
	StateHash string         `json:"shoal_state_hash"`
	Data      *data.Identity `json:"shoal_data,omitempty"` // the files that it learned from
}

// ownType is before model.type in model_type: by the name alone other programs would take a vision transformer for one
// with other tensors, and go on with random parameters.
const ownType = "shoal-"

// endOfText is GPT-2's token between texts, which programs assume unless config.json says otherwise.
const endOfText = 50256

// describeModel gives the keys that other programs read.
func describeModel(m runfile.Model) modelConfig {
	if m.Type != "gpt" {
		return modelConfig{ModelType: ownType + m.Type}
	}
	c := modelConfig{ModelType: "gpt2", Architectures: []string{"GPT2LMHeadModel"}, Activation: "gelu_new", Tied: true,
		VocabSize: m.Vocab, Positions: m.Context, Width: m.Dim, Layers: m.Depth, Heads: m.Heads}
	if m.Vocab <= endOfText {
		c.Begin, c.End = json.RawMessage("null"), json.RawMessage("null")
	}
	return c
}

// agrees says which key contradicts the run file inside, which has the last word.
func (c modelConfig) agrees(m runfile.Model) error {
	want := describeModel(m)
	if c.ModelType == strings.TrimPrefix(want.ModelType, ownType) { // as the first release wrote it
		want.ModelType = c.ModelType
	}
	for _, k := range []struct {
		key       string
		got, want any
	}{
		{"model_type", c.ModelType, want.ModelType},
		{"vocab_size", c.VocabSize, want.VocabSize},
		{"n_positions", c.Positions, want.Positions},
		{"n_embd", c.Width, want.Width},
		{"n_layer", c.Layers, want.Layers},
		{"n_head", c.Heads, want.Heads},
		{"activation_function", c.Activation, want.Activation},
		{"tie_word_embeddings", c.Tied, want.Tied},
	} {
		if k.got != k.want {
			return fmt.Errorf("%s is %v, but by shoal_run_file it is %v: the file was changed", k.key, k.got, k.want)
		}
	}
	return nil
}

// output writes the final model into a folder while it comes in, unit by unit. Nothing that was there before is touched
// until the run is done.
type output struct {
	dir     string
	model   model.Model
	classes []string                                // names, by number; nil if they have none
	file    *safetensors.Writer                     // nil: an heir's, who needs none so far
	began   func()                                  // called before the first tensor, if set
	spare   func(why error) (dir string, err error) // Config.SpareOut; may be nil
	moved   error                                   // why the model isn't where it was to go; nil: it is
	err     error                                   // the first one: the run goes on without this peer's copy
}

// checkOut says why the model's files can't be put into dir, as far as one can know before training, and removes what runs
// that were killed left there.
func checkOut(dir string, m model.Model) error {
	for _, name := range []string{modelFile, configFile} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return &ConfigError{"out", fmt.Errorf("%s is no file, but the model's %s goes there: choose another folder", path, name)}
		}
		if err := safetensors.RemoveStale(path); err != nil {
			return &ConfigError{"out", fmt.Errorf("what an earlier run left behind: %w", err)}
		}
	}
	if err := checkRoom(dir, "the model", modelBytes(m)); err != nil {
		return &ConfigError{"out", err}
	}
	return nil
}

// modelBytes is how long the files of a model are.
func modelBytes(m model.Model) int64 {
	need := int64(1 << 16) // headers and config.json
	for _, u := range m.Units() {
		for _, p := range u.Params {
			need += 4 * int64(p.Len())
		}
	}
	return need
}

// checkRoom says that the disk of dir has too little room for something, if that is known.
func checkRoom(dir, what string, need int64) error {
	if free, ok := freeBytes(dir); ok && free < need {
		return fmt.Errorf("%s needs %s, and the disk of %s has %s left", what, report.Bytes(need), dir, report.Bytes(free))
	}
	return nil
}

// CheckOut says why the model of a run can't be kept in dir, a folder that is there, as far as one can know before
// training.
func CheckOut(run RunFile, dir string) error {
	m, err := buildModel(run.Model)
	if err != nil {
		return err
	}
	return checkOut(dir, m)
}

// newOutput begins the model's file in dir, which checkOut has passed.
func newOutput(dir string, m model.Model) (*output, error) {
	f, err := createModel(dir, m)
	if err != nil {
		return nil, err
	}
	return &output{dir: dir, model: m, file: f}, nil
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

// move goes on in a spare folder. why is what went wrong in the one before; nil: there was none.
func (o *output) move(why error) error {
	if o.spare == nil {
		return why
	}
	for last := why; ; {
		dir, err := o.spare(last)
		if err != nil {
			return cmp.Or(why, err)
		}
		if o.file == nil {
			o.file, err = createModel(dir, o.model)
		} else {
			err = o.file.Move(filepath.Join(dir, modelFile))
		}
		if err == nil {
			o.dir, o.moved = dir, cmp.Or(o.moved, why)
			return nil
		}
		os.Remove(dir)
		last = err
	}
}

// add takes a tensor. Where it can't be written, the others still need this peer to the end of the run.
func (o *output) add(p model.Param, values []float32) error {
	if o.began != nil {
		o.began()
		o.began = nil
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

// addAt takes a tensor's values from element first on.
func (o *output) addAt(p model.Param, first int, values []float32) error {
	return o.file.WriteAt(p.Name, first, kernel.Bytes(values))
}

// finish makes the files visible, both of them once they are on disk. If it is interrupted between the two, the state hash
// in config.json is not that of the model, which whoever opens it checks. A model that can't be put into its folder is
// kept elsewhere, and the error says where.
func (o *output) finish(run RunFile, learned *data.Identity, runID, stateHash string) error {
	lost := func(err error) error { return fmt.Errorf("the trained model was not written: %w", err) }
	if o.err != nil {
		return lost(o.err)
	}
	run.Data.Path = "" // of this machine, nobody else's business
	c := describeModel(run.Model)
	c.RunFile, c.RunID, c.StateHash, c.Data = string(runfile.Marshal(run)), runID, stateHash, learned
	for i, name := range o.classes {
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
	defer os.Remove(config) // it is gone if all went well
	if err = o.place(config, o.dir); err == nil {
		return nil
	}
	// Another program may have the old model open, which Windows doesn't let anybody replace then.
	other, failed := durable.NewFolder(filepath.Join(o.dir, "new"))
	if failed == nil {
		failed = o.place(config, other)
	}
	if failed != nil {
		return fmt.Errorf("the trained model is in %s, move it away before the next run: it can't get its own name: %w", o.file.Keep(), err)
	}
	return fmt.Errorf("the trained model is in %s, since it can't be put into %s: %w", other, o.dir, err)
}

// write has both files on disk, not yet under their names.
func (o *output) write(text []byte) (config string, err error) {
	if err := o.file.Finish(); err != nil {
		return "", err
	}
	return durable.WriteBeside(filepath.Join(o.dir, configFile), append(text, '\n'), 0o666)
}

// place puts both files into a folder.
func (o *output) place(config, dir string) error {
	if err := o.file.Place(filepath.Join(dir, modelFile)); err != nil {
		return err
	}
	return durable.Place(config, filepath.Join(dir, configFile))
}

// abort forgets what was written of a model that is not whole.
func (o *output) abort() {
	if o.file != nil {
		o.file.Abort()
	}
}
