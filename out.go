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
	"shoal/internal/sysinfo"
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

// modelConfig is the content of config.json: the usual GPT-2 keys, so that other programs can load the model, and the
// keys that Shoal needs to open it again.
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

	Classes map[string]string `json:"id2label,omitempty"` // class names by decimal label

	RunFile   string         `json:"shoal_run_file"`
	RunID     string         `json:"shoal_run_id"`
	StateHash string         `json:"shoal_state_hash"`
	Data      *data.Identity `json:"shoal_data,omitempty"` // the files it was trained on
}

// ownType is the prefix of model_type for models other than GPT. Without it, other programs would mistake the model for
// their own vision transformer, miss its tensors, and continue with random parameters.
const ownType = "shoal-"

// endOfText is GPT-2's token between texts, which programs assume unless config.json says otherwise.
const endOfText = 50256

// describeModel returns the keys that other programs read.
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

// agrees returns an error if a key contradicts the embedded run file, which is authoritative.
func (c modelConfig) agrees(m runfile.Model) error {
	want := describeModel(m)
	if c.ModelType == strings.TrimPrefix(want.ModelType, ownType) { // release 1 wrote no prefix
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

// output writes the final model to a folder as it arrives, unit by unit. Existing files stay untouched until Finish.
type output struct {
	dir     string
	model   model.Model
	classes []string                                // class names by label; may be nil
	file    *safetensors.Writer                     // nil until there is a folder
	began   func()                                  // called before the first tensor, if set
	spare   func(why error) (dir string, err error) // supplies another folder if one fails; may be nil
	moved   error                                   // why the model went to a spare folder, or nil
	err     error                                   // the first failure; the run continues without this copy
}

// checkOut checks before training that the model's files can be written to dir. It also removes temporary files left by
// killed runs.
func checkOut(dir string, m model.Model) error {
	for _, name := range []string{modelFile, configFile} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return &ConfigError{"out",
				fmt.Errorf("%s is no file, but the model's %s goes there: choose another folder", path, name)}
		}
		if err := safetensors.RemoveStale(path); err != nil {
			return &ConfigError{"out", fmt.Errorf("remove an earlier run's temporary files: %w", err)}
		}
	}
	if err := checkRoom(dir, "the model", modelBytes(m)); err != nil {
		return &ConfigError{"out", err}
	}
	return nil
}

// modelBytes returns the approximate size of a model's files.
func modelBytes(m model.Model) int64 {
	need := int64(1 << 16) // headers and config.json
	for _, u := range m.Units() {
		for _, p := range u.Params {
			need += 4 * int64(p.Len())
		}
	}
	return need
}

// checkRoom returns an error if dir's disk is known to have fewer than need bytes free.
func checkRoom(dir, what string, need int64) error {
	if free, ok := sysinfo.FreeBytes(dir); ok && free < need {
		return fmt.Errorf("%s needs %s, and the disk of %s has %s left", what, report.Bytes(need), dir, report.Bytes(free))
	}
	return nil
}

// CheckOut checks before training that the run's model can be written to dir, which must exist.
func CheckOut(run RunFile, dir string) error {
	m, err := buildModel(run.Model)
	if err != nil {
		return err
	}
	return checkOut(dir, m)
}

// newOutput creates the model's file in dir. Call Check on dir first.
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

// move switches to a spare folder. why is the failure in the previous folder, or nil if there was no folder.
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

// add writes a tensor. It leaves failures for Finish to report, because the others need this peer until the run ends.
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

// addAt writes a tensor's values, starting at element first.
func (o *output) addAt(p model.Param, first int, values []float32) error {
	return o.file.WriteAt(p.Name, first, kernel.Bytes(values))
}

// finish gives both files their final names once both are on disk. A crash between the two renames leaves a state hash
// in config.json that doesn't match the model, which readers detect. If the model can't be put in its folder, it is
// kept elsewhere and the error says where.
func (o *output) finish(run RunFile, learned *data.Identity, runID, stateHash string) error {
	lost := func(err error) error { return fmt.Errorf("the trained model was not written: %w", err) }
	if o.err != nil {
		return lost(o.err)
	}
	run.Data.Path = "" // a local path is private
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
	defer os.Remove(config) // already renamed if all went well
	if err = o.place(config, o.dir); err == nil {
		return nil
	}
	// Windows refuses to replace the old model while another program has it open.
	other, failed := durable.NewFolder(filepath.Join(o.dir, "new"))
	if failed == nil {
		failed = o.place(config, other)
	}
	if failed != nil {
		return fmt.Errorf("the trained model is in %s, move it away before the next run: it can't be renamed: %w",
			o.file.Keep(), err)
	}
	return fmt.Errorf("the trained model is in %s, since it can't be put into %s: %w", other, o.dir, err)
}

// write puts both files on disk under temporary names.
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

// abort removes an unfinished model.
func (o *output) abort() {
	if o.file != nil {
		o.file.Abort()
	}
}
