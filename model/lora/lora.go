package lora

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"shoal/model"
	"shoal/model/internal/nn"
)

// MaxRank is the highest rank of an adapter.
const MaxRank = 1024

// The names of an adapter's two matrices end in these suffixes.
const (
	SuffixA = ".lora_A.weight"
	SuffixB = ".lora_B.weight"
)

// Config describes the adapters. A layer named N gets the parameters Prefix + N + SuffixA and Prefix + N + SuffixB.
type Config struct {
	Rank  int
	Alpha float64 // the adapters' output is multiplied by Alpha / Rank
	// Targets selects layers by the end of their names, as in "q_proj" or "attn.c_proj". Empty means all.
	Targets []string
	// Blocks, if positive, limits the adapters to that many of the last blocks.
	Blocks int
	Prefix string
}

// Model is a language model with adapters. It is immutable.
type Model struct {
	model.LanguageModel
	units  []model.Unit
	stages []model.Stage
}

var _ model.LanguageModel = (*Model)(nil)

// New returns base with adapters, which change nothing until they are trained. An error names the invalid setting.
func New(base model.LanguageModel, c Config) (*Model, error) {
	if err := cmp.Or(nn.InRange("rank", c.Rank, 1, MaxRank), nn.InRange("alpha", c.Alpha, 1e-6, 1e6)); err != nil {
		return nil, fmt.Errorf("lora.%w", err)
	}
	m := Frozen(base)
	adapted, err := c.lastBlocks(m.stages)
	if err != nil {
		return nil, err
	}
	if err := c.checkTargets(layersOf(adapted)); err != nil {
		return nil, err
	}
	for i := range adapted {
		c.adapt(&adapted[i], &m.units[adapted[i].Unit])
	}
	return m, nil
}

// lastBlocks returns the end of stages, from the first block that gets adapters.
func (c Config) lastBlocks(stages []model.Stage) ([]model.Stage, error) {
	var blocks []int
	for i, st := range stages {
		if _, ok := st.Layer.(nn.Block); ok {
			blocks = append(blocks, i)
		}
	}
	if c.Blocks < 0 || c.Blocks > len(blocks) {
		return nil, fmt.Errorf("lora.layers is %d, but the model has %d blocks: use 1 to %[2]d, or 0 for all",
			c.Blocks, len(blocks))
	}
	if c.Blocks == 0 {
		return stages, nil
	}
	return stages[blocks[len(blocks)-c.Blocks]:], nil
}

// Units implements model.Model. The root unit is empty.
func (m *Model) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *Model) Stages() []model.Stage { return m.stages }

// Layers returns the weights of the linear layers that can have an adapter, by the layers' names.
func Layers(base model.Model) map[string]model.BaseTensor { return layersOf(freeze(base)) }

func layersOf(frozen []model.Stage) map[string]model.BaseTensor {
	layers := map[string]model.BaseTensor{}
	for _, t := range model.BaseTensors(&Model{stages: frozen}) {
		if t.Linear {
			layers[layerName(t)] = t
		}
	}
	return layers
}

// Tensors returns the base tensors that the parameters of a model become.
func Tensors(base model.Model) []model.BaseTensor {
	return model.BaseTensors(&Model{stages: freeze(base)})
}

func layerName(weight model.BaseTensor) string { return strings.TrimSuffix(weight.Name, ".weight") }

// freeze returns m's stages with their parameters turned into base tensors.
func freeze(m model.Model) (stages []model.Stage) {
	for _, st := range m.Stages() {
		params, frozen := m.Units()[st.Unit].Params, model.Stage{Unit: st.Unit, Layer: st.Layer}
		for _, name := range st.Params {
			i := slices.IndexFunc(params, func(p model.Param) bool { return p.Name == name })
			frozen.Base = append(frozen.Base, model.BaseTensor{Param: params[i]})
		}
		if block, ok := st.Layer.(nn.Block); ok {
			frozen.Layer = block.MapLinears(func(l *nn.Linear) {
				t := &frozen.Base[l.Weight()]
				t.Linear, t.Transposed, l.Conv1D = true, l.Conv1D, false // quantization blocks run along the inputs
			})
		}
		stages = append(stages, frozen)
	}
	return stages
}

// adapt adds adapters to a frozen stage, and their parameters to its unit.
func (c Config) adapt(st *model.Stage, u *model.Unit) {
	block, ok := st.Layer.(nn.Block)
	if !ok {
		return
	}
	st.Layer = block.MapLinears(func(l *nn.Linear) {
		name := layerName(st.Base[l.Weight()])
		if len(c.Targets) > 0 && !slices.ContainsFunc(c.Targets, func(t string) bool { return matches(name, t) }) {
			return
		}
		b := model.Param{Name: c.Prefix + name + SuffixB, Shape: []int{l.Out, c.Rank}, Decay: true}
		a := model.Param{Name: c.Prefix + name + SuffixA, Shape: []int{c.Rank, l.In}, Decay: true,
			Init: model.Init{Kind: model.Uniform, A: float32(1 / math.Sqrt(float64(l.In)))}, GradientLike: b.Name}
		at := len(st.Base) + len(st.Params)
		l.Adapter = nn.Adapter{Rank: c.Rank, Scale: float32(c.Alpha / float64(c.Rank)), A: at, B: at + 1}
		st.Params, u.Params = append(st.Params, a.Name, b.Name), append(u.Params, a, b)
	})
}

func matches(layer, target string) bool { return strings.HasSuffix("."+layer, "."+target) }

// checkTargets checks that each target selects a layer.
func (c Config) checkTargets(layers map[string]model.BaseTensor) error {
	if len(layers) == 0 {
		return errors.New("lora: only the blocks of the built-in models can have adapters")
	}
	var kinds []string
	unused := slices.Clone(c.Targets)
	for name := range layers {
		kinds = append(kinds, name[strings.LastIndex(name, ".")+1:])
		unused = slices.DeleteFunc(unused, func(t string) bool { return matches(name, t) })
	}
	if len(unused) == 0 {
		return nil
	}
	slices.Sort(kinds)
	return fmt.Errorf("lora.targets: the model's blocks have no layer %.60q: choose from %s",
		unused[0], strings.Join(slices.Compact(kinds), ", "))
}
