package pretrained

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"

	"shoal/internal/jsonobj"
	"shoal/internal/safetensors"
	"shoal/model"
)

// Weights gives the stored values of a model's parameters.
type Weights struct {
	// NewClassifier is set if the folder has no classifier for the data's classes. The new one is all zeros.
	NewClassifier bool

	tensors map[string]tensor // by parameter name
	files   []io.Closer
}

// Options configures Open.
type Options struct {
	Classes []string // the names of the data's classes, if they have names
}

type tensor struct {
	safetensors.Tensor
	file *safetensors.File
}

var (
	// prefix is in a tensor's name only if the model was saved with its head.
	prefix = regexp.MustCompile(`^(transformer|model|vit)\.`)
	// unused matches attention masks, rotary frequencies, and a layer of ViT that classification doesn't use.
	unused     = regexp.MustCompile(`\.attn\.(masked_)?bias$|rotary_emb\.inv_freq$|^pooler\.dense\.`)
	classifier = []string{"classifier.weight", "classifier.bias", "head.weight", "head.bias"}
	embeddings = []string{"wte.weight", "embed_tokens.weight"}
)

const languageHead = "lm_head.weight"

func bare(name string) string { return prefix.ReplaceAllString(name, "") }

// Open opens a folder's weights and checks that they are exactly the parameters of m.
func Open(fsys fs.FS, m model.Model, o Options) (*Weights, error) {
	var params []model.Param
	for _, u := range m.Units() {
		params = append(params, u.Params...)
	}
	w := &Weights{tensors: map[string]tensor{}}
	stored, err := w.openFiles(fsys)
	if err == nil {
		w.NewClassifier, err = needsClassifier(fsys, stored, params, o.Classes)
	}
	if err == nil {
		err = tieHead(stored, params)
	}
	if err == nil {
		err = w.match(stored, params)
	}
	if err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// IsBF16 reports whether a folder stores all of its model's parameters as BF16, or will once it has weights.
func IsBF16(fsys fs.FS) bool {
	var w Weights
	defer w.Close()
	stored, err := w.openFiles(fsys)
	if errors.Is(err, ErrNoWeights) {
		return DeclaredType(fsys) == "bfloat16"
	}
	for name, t := range stored {
		if t.DType != safetensors.BF16 && !unused.MatchString(name) {
			return false
		}
	}
	return err == nil
}

// DeclaredType returns the type of the weights according to config.json, such as "float16", or "" if it has none.
func DeclaredType(fsys fs.FS) string {
	c, err := readConfig(fsys)
	if err != nil {
		return ""
	}
	return jsonobj.Get(c, "dtype", jsonobj.Get(c, "torch_dtype", ""))
}

// openFiles returns all stored tensors by their bare names.
func (w *Weights) openFiles(fsys fs.FS) (map[string]tensor, error) {
	names, err := weightFiles(fsys)
	if err != nil {
		return nil, err
	}
	return w.openNamed(fsys, names...)
}

func (w *Weights) openNamed(fsys fs.FS, names ...string) (map[string]tensor, error) {
	stored := map[string]tensor{}
	for _, name := range names {
		f, size, err := open(fsys, name)
		if err != nil {
			return nil, err
		}
		w.files = append(w.files, f)
		parsed, err := safetensors.NewFile(name, f, size)
		if err != nil {
			return nil, err
		}
		for _, t := range parsed.Tensors() {
			if _, twice := stored[bare(t.Name)]; twice {
				return nil, fmt.Errorf("%s: tensor %.80q is stored twice: the files may be from different models", name, t.Name)
			}
			stored[bare(t.Name)] = tensor{t, parsed}
		}
	}
	return stored, nil
}

// needsClassifier reports whether the model needs a new classifier, because the stored one is missing or was trained on
// different classes.
func needsClassifier(fsys fs.FS, stored map[string]tensor, params []model.Param, classes []string) (bool, error) {
	i := slices.IndexFunc(params, func(p model.Param) bool { return slices.Contains(classifier, p.Name) })
	if i < 0 {
		return false, nil
	}
	known, err := Classes(fsys)
	renamed := len(classes) > 0 && !slices.Equal(classes, known[:min(len(known), len(classes))])
	return renamed || !slices.Equal(stored[params[i].Name].Shape, params[i].Shape), err
}

// tieHead handles a head that shares the embedding's weights but is still stored under its own name, either in addition
// to the embedding or instead of it.
func tieHead(stored map[string]tensor, params []model.Param) error {
	head, ok := stored[languageHead]
	i := slices.IndexFunc(params, func(p model.Param) bool { return slices.Contains(embeddings, bare(p.Name)) })
	if !ok || i < 0 || slices.ContainsFunc(params, func(p model.Param) bool { return p.Name == languageHead }) {
		return nil
	}
	delete(stored, languageHead)
	embedding, ok := stored[bare(params[i].Name)]
	if !ok {
		stored[bare(params[i].Name)] = head
		return nil
	}
	// Compare only the start, to avoid downloading both matrices. If trained separately, they would differ everywhere.
	n := min(head.Elements(), embedding.Elements(), 1<<14)
	a, b := make([]float32, n), make([]float32, n)
	if err := cmp.Or(head.read(0, a), embedding.read(0, b)); err != nil {
		return err
	}
	if !slices.Equal(a, b) {
		return fmt.Errorf("%s differs from %s, but the model ties them: set tie_word_embeddings to false in %s",
			languageHead, embedding.Name, ConfigFile)
	}
	return nil
}

// match assigns a stored tensor to each parameter. It removes them from stored.
func (w *Weights) match(stored map[string]tensor, params []model.Param) error {
	const advice = "check that the weights belong to this " + ConfigFile
	for _, p := range params {
		t, ok := stored[bare(p.Name)]
		delete(stored, bare(p.Name))
		switch {
		case w.isNew(p.Name):
		case !ok:
			return fmt.Errorf("tensor %s is missing: %s", p.Name, advice)
		case !t.DType.Float():
			return fmt.Errorf("tensor %s is %s, but only F32, BF16 and F16 are supported: download the original model",
				t.Name, t.DType)
		case !slices.Equal(t.Shape, p.Shape):
			return fmt.Errorf("tensor %s has shape %v, but the model needs %v: %s", t.Name, t.Shape, p.Shape, advice)
		default:
			w.tensors[p.Name] = t
		}
	}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if !unused.MatchString(name) {
			return fmt.Errorf("tensor %.80q has no place in the model: %s", stored[name].Name, advice)
		}
	}
	return nil
}

func (w *Weights) isNew(name string) bool {
	return w.NewClassifier && slices.Contains(classifier, name)
}

// Read fills dst with a parameter's values, starting at element first. It is safe for concurrent use.
func (w *Weights) Read(name string, first int, dst []float32) error {
	if w.isNew(name) {
		clear(dst)
		return nil
	}
	t, ok := w.tensors[name]
	if !ok {
		return fmt.Errorf("the model has no parameter %q", name)
	}
	return t.read(first, dst)
}

// Locate returns the byte range that Read needs for n values, so that it can be prefetched. size is 0 if Read needs no
// stored bytes.
func (w *Weights) Locate(name string, first, n int) (file string, offset, size int64) {
	t, ok := w.tensors[name]
	if !ok {
		return "", 0, 0
	}
	return t.file.Locate(t.Name, first, n)
}

func (t tensor) read(first int, dst []float32) error { return t.file.ReadFloats(t.Name, first, dst) }

// Close closes the files.
func (w *Weights) Close() (err error) {
	for _, f := range w.files {
		err = errors.Join(err, f.Close())
	}
	return err
}
