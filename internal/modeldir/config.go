package modeldir

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"shoal/internal/data"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/runfile"
)

// A layout names the two files that differ between the folders of a whole model and of an adapter.
type layout struct{ weights, config string }

const modelfileName = "Modelfile" // for ollama

var (
	wholeLayout   = layout{pretrained.WeightsFile, pretrained.ConfigFile}
	adapterLayout = layout{pretrained.AdapterWeightsFile, pretrained.RecordFile}

	// folderFiles lists the files of both layouts besides the weights. The two configurations come first.
	folderFiles = slices.Concat([]string{adapterLayout.config}, pretrained.CompanionFiles,
		[]string{pretrained.AdapterConfigFile, modelfileName})
	weightFiles = []string{wholeLayout.weights, adapterLayout.weights}
)

// Config holds the keys of config.json that say where a model came from. Only Shoal's folders have a RunFile.
type Config struct {
	ModelType  string         `json:"model_type"`
	RunFile    string         `json:"shoal_run_file"`
	RunID      string         `json:"shoal_run_id"`
	StateHash  string         `json:"shoal_state_hash"`
	Data       *data.Identity `json:"shoal_data"` // the files it was trained on
	ByteTokens bool           `json:"shoal_byte_tokens"`
	Files      []string       `json:"shoal_files"` // the companions that Shoal wrote
	Base       *data.Parent   `json:"shoal_base"`  // the model that an adapter was trained on

	layout layout
}

func (l layout) readConfig(dir string) (c Config, err error) {
	content, err := os.ReadFile(filepath.Join(dir, l.config))
	if c.layout = l; err == nil {
		err = json.Unmarshal(text.UTF8(content), &c)
	}
	return c, err
}

// previous describes the model or adapter that is in dir already. Most folders are new, so it ignores errors.
func previous(dir string) Config {
	c, _ := wholeLayout.readConfig(dir)
	if c.ModelType == "" {
		c, _ = adapterLayout.readConfig(dir)
	}
	return c
}

// An object is the content of a JSON file.
type object map[string]any

// parseObject reads one of the files. A missing file is an empty object. Values keep their spelling.
func parseObject(files map[string][]byte, name string) (object, error) {
	var keys map[string]json.RawMessage
	if content, ok := files[name]; ok {
		if err := json.Unmarshal(text.UTF8(content), &keys); err != nil {
			return nil, fmt.Errorf("%s is damaged or not a JSON object: %w", name, err)
		}
	}
	o := object{}
	for key, value := range keys {
		o[key] = value
	}
	return o, nil
}

func (o object) encode() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	if err := e.Encode(o); err != nil {
		panic(err) // the values are plain data or were parsed from JSON
	}
	return b.Bytes()
}

// describe returns config.json as far as the run alone decides it.
func describe(t *task.Task) object {
	m := t.Run.Model
	c := object(pretrained.Describe(m))
	c["dtype"], c["torch_dtype"] = "float32", "float32" // transformers 5 and 4
	c["shoal_run_file"] = string(runfile.Marshal(t.Run.WithoutPaths()))
	if id := t.Identity(); id != nil {
		c["shoal_data"] = id
	}
	if t.Origin != nil {
		c["shoal_parent"] = object{"name": t.Origin.Name, "hash": t.Origin.Hash()}
	}
	if family.LacksUsualTokens(family.Shape(m), t.Parent != nil) {
		c["bos_token_id"], c["eos_token_id"] = nil, nil
		if m.Llama() { // some assume a padding token beyond a small vocabulary
			c["pad_token_id"] = nil
		}
	}
	if family.TraitsOf(m.Type).Processor { // transformers takes the number of classes from the names
		c["id2label"], c["label2id"] = labels(t.Classes, m.Classes)
	} else if len(t.Classes) > 0 {
		c["id2label"], _ = labels(t.Classes, len(t.Classes))
	}
	return c
}

// labels maps n labels to class names and back. A class without a name goes by its number.
func labels(classes []string, n int) (names map[int]string, ids map[string]int) {
	names, ids = map[int]string{}, map[string]int{}
	for i := n - 1; i >= 0; i-- { // backward, so that a real name wins over an equal number
		if names[i] = strconv.Itoa(i); i < len(classes) {
			names[i] = classes[i]
		}
		ids[names[i]] = i
	}
	return names, ids
}
