package task

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"shoal/internal/data"
	"shoal/internal/pretrained"
	"shoal/model"
	"shoal/model/lora"
	"shoal/runfile"
)

// This file is about runs that train an existing adapter further. Its tensors and its tokenizer are among the parent's
// files, so they are hashed and shared like the others. Its settings are in the run file.

// inheritAdapter gives a draft the settings of the adapter in lora.from.
func inheritAdapter(d *runfile.Draft, parent *LocalParent) error {
	folder, err := pretrained.Dir(d.Adapter())
	if err != nil {
		return err
	}
	if !parent.Model.Language() {
		return fmt.Errorf("only a language model can have an adapter, and %s classifies images", parent.Path)
	}
	shape := parent.Model
	shape.Context = 1 // the layers don't depend on it
	network, err := BuildModel(shape)
	if err != nil {
		return err
	}
	a, err := pretrained.OpenAdapter(folder, network)
	if err != nil {
		return err
	}
	defer a.Close()
	about, err := pretrained.ReadLineage(folder)
	if err != nil {
		return err
	}
	targets, blocks := selectLayers(network, a.Layers, shape.Depth)
	for key, value := range map[string]any{"lora.rank": a.Rank, "lora.alpha": a.Alpha, "lora.targets": targets,
		"lora.layers": blocks} {
		if !d.Has(key) {
			d.Set(key, value)
		}
	}
	if about.Base != nil && !d.Has("lora.base") { // it has learned to work with that form
		d.Set("lora.base", about.Run.LoRA.Base)
	}
	// Other differences show in the tensors' shapes. FineTune's caller reports the draft's own faults.
	if run, err := d.Run(); err == nil && (run.LoRA.Rank != a.Rank || run.LoRA.Alpha != a.Alpha) {
		return fmt.Errorf("the adapter has rank %d and alpha %v: leave out lora.rank and lora.alpha", a.Rank, a.Alpha)
	}
	return nil
}

// inBlock splits the name of a weight into its block's number and the layer's name within the block.
var inBlock = regexp.MustCompile(`\.(\d+)\.(.+)\.weight$`)

// selectLayers returns the shortest lora.targets, and the lora.layers, that select exactly these weights.
func selectLayers(network model.Model, weights map[string]string, depth int) (targets string, blocks int) {
	var short, inner, whole []string
	for _, name := range slices.Sorted(maps.Keys(weights)) {
		if at := inBlock.FindStringSubmatch(name); at != nil {
			block, _ := strconv.Atoi(at[1]) // the name is the model's own
			blocks = max(blocks, depth-block)
			short, inner = append(short, at[2][strings.LastIndex(at[2], ".")+1:]), append(inner, at[2])
			whole = append(whole, at[1]+"."+at[2])
		}
	}
	if blocks == depth {
		blocks = 0
	}
	for _, names := range [][]string{nil, short, inner} { // each selects these weights, and perhaps more
		m, err := lora.New(network.(model.LanguageModel), lora.Config{Rank: 1, Alpha: 1, Targets: names, Blocks: blocks})
		if err != nil {
			continue
		}
		matrices := 0
		for _, u := range m.Units() {
			matrices += len(u.Params)
		}
		if matrices == 2*len(weights) {
			return cmp.Or(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " "), runfile.AllLinear), blocks
		}
	}
	return strings.Join(whole, " "), blocks
}

// withAdapter adds an adapter's files to those of its base in dir. dirOf returns the folder of each.
func withAdapter(dir string, names []string, adapter string) (all []string, dirOf func(name string) string) {
	folder := os.DirFS(adapter)
	own := func(name string) bool {
		return adapter != "" && (name == data.AdapterFile ||
			slices.Contains(pretrained.CompanionFiles, name) && pretrained.InAdapter(folder, name))
	}
	all = slices.DeleteFunc(slices.Clone(names), own)
	for _, name := range append([]string{data.AdapterFile}, pretrained.CompanionFiles...) {
		if _, err := fs.Stat(folder, name); own(name) && err == nil {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all, func(name string) string {
		if own(name) {
			return adapter
		}
		return dir
	}
}

// checkAdapter checks that the adapter in lora.from fits the run, and that Shoal didn't train it on another base.
func (t *Task) checkAdapter() error {
	w, err := pretrained.OpenAdapterWeights(t.Parent, t.Model)
	if err != nil {
		return err
	}
	w.Close()
	about, err := pretrained.ReadLineage(os.DirFS(t.Run.LoRA.From))
	if err != nil || about.Base == nil {
		return err
	}
	const differs = "the adapter was trained on %.100q, and %s differs from that model in its %s: give that model"
	if !about.Fits(t.Parent) {
		return fmt.Errorf(differs, about.Base.Name, t.Run.Model.From, "architecture")
	}
	if !slices.Equal(about.Base.Weights(), t.Origin.Weights()) {
		return fmt.Errorf(differs, about.Base.Name, t.Run.Model.From, "weights")
	}
	return nil
}

// BaseFits reports whether a peer that offers this much memory has room for the base of t's LoRA run.
func (t *Task) BaseFits(memory int64) bool { return t.baseRoom(memory) >= t.Base.Multiplied() }
