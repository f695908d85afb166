package pretrained

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/data"
	"shoal/internal/family"
	"shoal/internal/jsonobj"
	"shoal/model"
	"shoal/model/lora"
	"shoal/runfile"
)

// The files of an adapter's folder.
const (
	AdapterConfigFile  = "adapter_config.json"
	AdapterWeightsFile = data.AdapterFile

	// RecordFile has what Shoal writes to the ConfigFile of a whole model. peft would warn about these keys in its own
	// file, and other programs would take a ConfigFile to mean a whole model.
	RecordFile = "shoal_config.json"
)

// AdapterPrefix begins the name of each tensor in AdapterWeightsFile.
const AdapterPrefix = "base_model.model."

// IsAdapter reports whether a folder holds an adapter and no whole model.
func IsAdapter(fsys fs.FS) bool { return has(fsys, AdapterConfigFile) && !has(fsys, ConfigFile) }

// InAdapter reports whether an adapter's folder replaces a file of its base. A tokenizer comes whole from one folder,
// since a mix could hide the adapter's chat template.
func InAdapter(adapter fs.FS, name string) bool {
	return name != ConfigFile && (has(adapter, name) || has(adapter, TokenizerFile) && name != GenerationFile)
}

// Lineage is what an adapter says about the model that it was trained on.
type Lineage struct {
	Name, Revision string // a path or a name on Hugging Face; either may be empty

	// Only if Shoal has trained it:
	Base *data.Parent
	Run  runfile.Run
}

// ReadLineage reads an adapter's configuration.
func ReadLineage(fsys fs.FS) (*Lineage, error) {
	c, err := readObject(fsys, AdapterConfigFile)
	if err != nil {
		return nil, err
	}
	l := &Lineage{Name: jsonobj.Get(c, "base_model_name_or_path", ""), Revision: jsonobj.Get(c, "revision", "")}
	if c.Err != nil || !has(fsys, RecordFile) {
		return l, c.Err
	}
	if c, err = readObject(fsys, RecordFile); err != nil {
		return nil, err
	}
	if text := jsonobj.Get(c, "shoal_run_file", ""); text != "" {
		if l.Run, err = runfile.Parse([]byte(text)); err != nil {
			c.Fail("shoal_run_file: %v", err)
		}
		l.Base = jsonobj.Get[*data.Parent](c, "shoal_base", nil)
	}
	return l, c.Err
}

// DescribeAdapter returns the AdapterConfigFile for a run's adapters. base is the model that they adapt.
func DescribeAdapter(run runfile.Run, base *data.Parent) map[string]any {
	targets, names := run.LoRA.Layers(), family.LoRAOf(run.Model.Type)
	if targets == nil { // other programs don't know peft's "all-linear"
		targets = names.Targets
	}
	config := map[string]any{
		"peft_type":               "LORA",
		"task_type":               "CAUSAL_LM",
		"base_model_name_or_path": base.Name,
		"r":                       run.LoRA.Rank,
		"lora_alpha":              run.LoRA.Alpha,
		"lora_dropout":            family.Float(0),
		"target_modules":          targets,
		"fan_in_fan_out":          names.Transposed,
		"bias":                    "none",
		"inference_mode":          true,
	}
	if base.Revision != "" {
		config["revision"] = base.Revision
	}
	if n := run.LoRA.Blocks; n > 0 {
		blocks := make([]int, n)
		for i := range blocks {
			blocks[i] = run.Model.Depth - n + i
		}
		config["layers_to_transform"] = blocks
	}
	return config
}

// Adapter is a LoRA adapter. Its Weights have the names that they have in the file.
type Adapter struct {
	Weights
	Rank  int
	Scale float32 // multiplies B A
	Alpha float64 // Scale * Rank, without rounding

	// Layers maps the name of each adapted weight to the start of the names of its A and B.
	Layers map[string]string

	blocks []any // layers_to_transform; empty means all
}

// OpenAdapter opens the adapter in a folder, and checks that it fits the network. It refuses the variants of LoRA that
// are computed differently.
func OpenAdapter(fsys fs.FS, network model.Model) (*Adapter, error) {
	for _, name := range []string{AdapterConfigFile, AdapterWeightsFile} {
		if !has(fsys, name) {
			return nil, missingFile{name, "an adapter's folder holds " + AdapterConfigFile + " and " + AdapterWeightsFile}
		}
	}
	a := &Adapter{Weights: Weights{tensors: map[string]tensor{}}, Layers: map[string]string{}}
	if err := a.readConfig(fsys); err != nil {
		return nil, err
	}
	stored, err := a.openNamed(fsys, AdapterWeightsFile)
	if err == nil {
		err = a.matchLayers(stored, network)
	}
	if err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

func (a *Adapter) readConfig(fsys fs.FS) error {
	c, err := readObject(fsys, AdapterConfigFile)
	if err != nil {
		return err
	}
	jsonobj.Require(c, "peft_type", "LORA")
	jsonobj.Require(c, "bias", "none")
	for _, key := range slices.Sorted(maps.Keys(c.Keys)) {
		if value := jsonobj.Get[any](c, key, nil); isVariant(key, value) {
			c.Fail("%.40s=%.40s is not supported: merge the adapter with peft instead", key, fmt.Sprint(value))
		}
	}
	switch blocks := jsonobj.Get[any](c, "layers_to_transform", nil).(type) {
	case nil:
	case []any:
		a.blocks = blocks
	default:
		a.blocks = []any{blocks}
	}
	a.Rank = jsonobj.Positive(c, "r", 8)
	divisor := float64(a.Rank)
	if jsonobj.Get(c, "use_rslora", false) {
		divisor = math.Sqrt(divisor)
	}
	alpha := jsonobj.Positive(c, "lora_alpha", 8.0)
	a.Scale, a.Alpha = float32(alpha/divisor), alpha*(float64(a.Rank)/divisor)
	return c.Err
}

// variants are the keys that make an adapter more than a sum of the base and B A. Keys that begin with "use_" or end
// in "_config" count too, because peft adds such variants often.
var variants = []string{"alora_invocation_tokens", "alpha_pattern", "layer_replication", "lora_bias", "modules_to_save",
	"rank_pattern", "target_parameters", "trainable_token_indices"}

// isVariant reports whether a key of AdapterConfigFile asks for something that Shoal doesn't compute.
func isVariant(key string, value any) bool {
	switch text := fmt.Sprint(value); {
	case key == "init_lora_weights": // the other methods change the base
		return !slices.Contains([]string{"<nil>", "true", "false", "gaussian", "orthogonal"}, text)
	case key == "use_rslora", slices.Contains([]string{"<nil>", "false", "[]", "map[]"}, text):
		return false
	}
	return slices.Contains(variants, key) || strings.HasPrefix(key, "use_") || strings.HasSuffix(key, "_config")
}

// outerLayer matches the tensors that peft saves for an adapter on the embedding or the head.
var outerLayer = regexp.MustCompile(`\b(lm_head|embed_tokens|wte|wpe)\.`)

// matchLayers assigns each pair of stored tensors to a linear layer.
func (a *Adapter) matchLayers(stored map[string]tensor, network model.Model) error {
	const advice = "check that the adapter was made for this model"
	layers := map[string]model.BaseTensor{}
	for name, weight := range lora.Layers(network) {
		layers[bare(name)] = weight
	}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		start := strings.TrimSuffix(strings.TrimSuffix(name, lora.SuffixA), lora.SuffixB)
		weight, ok := layers[bare(strings.TrimPrefix(start, AdapterPrefix))]
		if outer := outerLayer.FindStringSubmatch(name); !ok && outer != nil {
			return fmt.Errorf("the adapter changes %s, but only the blocks' linear layers are supported: "+
				"merge the adapter with peft instead", outer[1])
		}
		if !ok || start == name || a.Layers[weight.Name] != "" && a.Layers[weight.Name] != start {
			return fmt.Errorf("tensor %.100q belongs to no linear layer of the model's blocks: %s", name, advice)
		}
		listed := func(block any) bool { return strings.Contains(weight.Name, fmt.Sprintf(".%v.", block)) }
		if len(a.blocks) > 0 && !slices.ContainsFunc(a.blocks, listed) { // peft would leave it out
			return fmt.Errorf("tensor %.100q is in no block of layers_to_transform in %s: save the adapter again",
				name, AdapterConfigFile)
		}
		out, in := weight.Shape[0], weight.Shape[1]
		if weight.Transposed {
			out, in = in, out
		}
		for _, p := range []model.Param{
			{Name: start + lora.SuffixA, Shape: []int{a.Rank, in}}, {Name: start + lora.SuffixB, Shape: []int{out, a.Rank}},
		} {
			if t := stored[p.Name]; !t.DType.Float() || !slices.Equal(t.Shape, p.Shape) {
				return fmt.Errorf("the model needs a tensor %s of floats with shape %v: %s", p.Name, p.Shape, advice)
			}
		}
		a.tensors[name], a.Layers[weight.Name] = stored[name], start
	}
	if len(a.Layers) == 0 {
		return fmt.Errorf("%s has no tensors: save the adapter again", AdapterWeightsFile)
	}
	return nil
}

// OpenAdapterWeights opens AdapterWeightsFile, and checks that it has exactly the parameters of a model with adapters.
func OpenAdapterWeights(fsys fs.FS, adapted model.Model) (*Weights, error) {
	w := &Weights{tensors: map[string]tensor{}}
	stored, err := w.openNamed(fsys, AdapterWeightsFile)
	short := func(name string) string { return bare(strings.TrimPrefix(name, AdapterPrefix)) }
	left := map[string]tensor{}
	for name, t := range stored {
		left[short(name)] = t
	}
	fits := true
	for _, u := range adapted.Units() {
		for _, p := range u.Params {
			t := left[short(p.Name)]
			w.tensors[p.Name], fits = t, fits && t.DType.Float() && slices.Equal(t.Shape, p.Shape)
		}
	}
	if err == nil && (!fits || len(stored) != len(w.tensors)) {
		err = errors.New("the adapter has another rank or other layers than the run: " +
			"leave out lora.rank, lora.targets and lora.layers")
	}
	if err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Fits reports whether a folder's model has the architecture that Shoal trained the adapter on. Base must be set.
func (l *Lineage) Fits(fsys fs.FS) bool {
	m, err := Architecture(fsys)
	return err == nil && l.Run.Model.CheckParent(m) == nil
}
