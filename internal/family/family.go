package family

import (
	"fmt"
	"slices"
	"strings"

	"shoal/internal/jsonobj"
	"shoal/model"
)

// table lists the families. Add new ones at the end: saved run files list the types in this order.
var table = []record{
	ownViT(),
	gpt2(),
	plainLlama(),
	qwen2(),
	qwen3(),
	hfViT(),
	mistral(),
	gemma3(),
	phi3(),
	smolLM3(),
	granite(),
}

// A record is one value of model.type. TestRecordsAreComplete says which fields it needs.
type record struct {
	name      string // model.type in a run file
	modelType string // model_type in config.json
	title     string // for people
	traits    Traits

	// read returns the model in a config.json, without its Type. Absent keys have the defaults of transformers. It
	// refuses any setting that Shoal would compute differently.
	read func(*jsonobj.Object) Shape
	// write is the inverse of read, without model_type. Positions and Hidden are not 0.
	write func(Shape) map[string]any
	// build gets a resolved shape.
	build func(Shape) (model.Model, error)

	// private marks an architecture that no other program knows. It has no read and no write, because the run file in
	// its config.json describes it.
	private bool
	// formerType is the model_type that an earlier release wrote, if that differs.
	formerType string

	// keys are the run file's keys under model that it has beyond those of its traits.
	keys []string
	// scalings are the values of model.rope_scaling that it has besides none.
	scalings []string
	// ownCode means that its published folders name Python code of their own, although transformers has the same.
	ownCode bool

	// Only language models have these.
	lora LoRA
	// usualTokens reports whether the ids that other programs assume for the start and end of a text can be right.
	usualTokens func(m Shape, hasParent bool) bool
}

// Traits are the facts about a family on which other packages branch.
type Traits struct {
	Vision   bool // it classifies images
	Language bool // it predicts tokens

	LlamaKeys bool // it takes model.kv_heads, model.head_dim, model.untied and the rope keys
	MLPKeys   bool // it takes model.hidden and model.norm_eps

	// Processor means that its folder is read like one of Hugging Face's classifiers: preprocessor_config.json scales
	// the pixels, and id2label gives the number of classes.
	Processor bool
}

// LoRA is how peft names the adapters of a family.
type LoRA struct {
	Targets    []string // all linear layers of a block, sorted
	Prefix     string   // what the names of its modules have, but the names of its tensors leave out
	Transposed bool     // peft's fan_in_fan_out
}

// find returns the record of a model.type. Without one, it returns the zero record and false.
func find(name string) (record, bool) {
	if i := slices.IndexFunc(table, func(r record) bool { return r.name == name }); i >= 0 {
		return table[i], true
	}
	return record{}, false
}

// Types returns the values of model.type that have a record.
func Types() (names []string) {
	for _, r := range table {
		names = append(names, r.name)
	}
	return names
}

// TypesInWords returns Types as in "a, b or c".
func TypesInWords() string { return oneOf(Types()) }

func oneOf(names []string) string {
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// TraitsOf returns the traits of a model.type. A program's own model has none, and neither has an unknown type.
func TraitsOf(name string) Traits {
	r, _ := find(name)
	return r.traits
}

// HasKey reports whether a model.type has one of the keys that no trait covers, such as "window".
func HasKey(name, key string) bool {
	r, _ := find(name)
	return slices.Contains(r.keys, key)
}

// Stretches reports whether a model.type can have this model.rope_scaling.
func Stretches(name, scaling string) bool {
	r, _ := find(name)
	return scaling == "" || scaling == "none" || slices.Contains(r.scalings, scaling)
}

// NamesOwnCode reports whether auto_map in the config.json of a model.type is usual, and can be ignored.
func NamesOwnCode(name string) bool {
	r, _ := find(name)
	return r.ownCode
}

// LoRAOf returns the names for the adapters of a language model's model.type. The caller must not modify them.
func LoRAOf(name string) LoRA {
	r, _ := find(name)
	return r.lora
}

// Build builds the network of a shape that runfile.Model.Resolved has completed.
func Build(m Shape) (model.Model, error) {
	r, ok := find(m.Type)
	if !ok {
		return nil, fmt.Errorf("model.type %.40q is not built in: use %s", m.Type, TypesInWords())
	}
	return r.build(m)
}

// InWords returns a short description of a model from a valid run file.
func InWords(m Shape) string {
	r, ok := find(m.Type)
	if !ok {
		return "a program's own model"
	}
	input := fmt.Sprintf("context %d", m.Context)
	if r.traits.Vision {
		input = fmt.Sprintf("images of %d x %[1]d", m.Image)
	}
	return fmt.Sprintf("%s, %d blocks of width %d, %s", r.title, m.Depth, m.Dim, input)
}
