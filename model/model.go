package model

import (
	"fmt"
	"math"
	"strings"

	"shoal/kernel"
)

// Model describes a network as parameters grouped into units and stages that run in order. It holds no parameter
// values and does not know how they are sharded. All methods must give the same answer on every call.
type Model interface {
	// Units returns the FSDP units. Unit 0 is the root unit (embeddings, final norm, head), which stays gathered for
	// the whole step. Parameter names are unique in the model.
	Units() []Unit
	// Stages run in this order in the forward pass and in reverse in the backward pass. The last one returns the
	// losses.
	Stages() []Stage
	// Sample describes one sample of the data.
	Sample() Spec
}

// Unit is a group of parameters that is gathered and dropped as one.
type Unit struct {
	Name   string
	Params []Param
}

// Param is one named tensor.
type Param struct {
	Name  string
	Shape []int
	Init  Init
	Decay bool // weight decay applies; false for norms and biases

	// GradientLike may name another parameter. As long as this one's gradient has been zero, it is expected to be as
	// large as that one's. Without the hint, the step with its first nonzero gradient is computed twice.
	GradientLike string
}

// Len returns the number of elements.
func (p Param) Len() int {
	n := 1
	for _, d := range p.Shape {
		n *= d
	}
	return n
}

// Init describes a tensor's initial values. Each value depends only on the seed, the tensor's name and its index.
type Init struct {
	Kind InitKind
	A    float32 // Uniform: values in [-A, A); Normal: standard deviation
}

// InitKind is a distribution of initial values.
type InitKind uint8

const (
	Zeros InitKind = iota
	Ones
	Uniform
	Normal // approximated by four summed 16-bit uniforms, so bounded by 3.47 standard deviations
)

// Stage is a piece of the model that needs the parameters of one unit.
type Stage struct {
	Unit   int      // index into Units
	Params []string // the parameters used, all from that unit; two stages may share one (a tied head)
	Layer  Layer

	// Base lists tensors that the layer reads but that are not parameters, such as the pretrained weights under an
	// adapter. They belong to no unit: every member has them, and they never change.
	Base []BaseTensor
}

// BaseTensor is a tensor of a pretrained model, with the name and shape that it has in the model's files.
type BaseTensor struct {
	Param
	Linear     bool // it is the weight of a linear layer in a block; the layer gets it as (outputs, inputs)
	Transposed bool // the files have that weight as (inputs, outputs)
}

// BaseTensors returns the tensors in the Base of m's stages, each once.
func BaseTensors(m Model) (list []BaseTensor) {
	seen := map[string]bool{}
	for _, st := range m.Stages() {
		for _, t := range st.Base {
			if !seen[t.Name] {
				seen[t.Name], list = true, append(list, t)
			}
		}
	}
	return list
}

// Layer computes a stage for one microbatch.
//
// p holds the tensors of Stage.Base, if there are any, and then those of Stage.Params. x is the previous stage's
// output. The first stage gets the zero Buffer and reads c.Input or c.Tokens instead. Forward must be a pure function
// of p, x and the batch, because it runs twice when activations are recomputed. It returns a buffer from c.Out. The
// last stage returns one loss per label, and 0 for ignored labels.
//
// Backward gets the same p and x. dy is the gradient of the summed loss with respect to Forward's output, or the zero
// Buffer in the last stage. Backward must write every element of each dp[i], since they start undefined. It returns dx
// from c.Out, or the zero Buffer in the first stage. For a frozen parameter or a base tensor, dp[i] is the zero Buffer,
// and c skips ops that have no other output.
//
// Neither method may change p, x or the batch. Several microbatches are computed concurrently, each with its own Ctx,
// so a Layer must keep all its state in the Ctx.
type Layer interface {
	Forward(c *Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer
	Backward(c *Ctx, p, dp []kernel.Buffer, x, dy kernel.Buffer) kernel.Buffer
}

// FusedLayer is a last stage that can compute its losses and gradients in one pass, and so needs to keep nothing
// between two. In training, ForwardBackward replaces Forward and Backward. It must return the same bits as they do.
type FusedLayer interface {
	Layer
	ForwardBackward(c *Ctx, p, dp []kernel.Buffer, x kernel.Buffer) (losses, dx kernel.Buffer)
}

// SizedLayer is a Layer that knows the length of its output beforehand. A pipeline needs that of every stage but the
// last, to check what other members send.
type SizedLayer interface {
	Layer
	// OutputLen returns the number of elements that Forward gives for b, and for an input of n elements. It may use b.N
	// and the lengths of b's buffers, but not their contents.
	OutputLen(b DeviceBatch, n int) int
}

// Spec says how many values of each kind one sample has. A model reads floats (images) or tokens (text).
type Spec struct {
	Floats int // float32 inputs
	Tokens int // int32 token ids
	Labels int // int32 labels; a label < 0 is ignored
}

// Batch is a microbatch of N samples on the host. Each slice has N times the length given in Spec.
type Batch struct {
	N      int
	Floats []float32
	Tokens []int32
	Labels []int32

	// Lengths gives the number of tokens in each sample, from 1 to Spec.Tokens. It is nil if no sample is padded. The
	// padding follows a sample's tokens, has labels < 0, and is not computed. Only a LanguageModel accepts Lengths.
	Lengths []int32

	spare []float32 // for EncodeBatch
}

// Count returns the number of labels that are not ignored: the weight of the batch in the mean loss.
func (b *Batch) Count() int {
	n := 0
	for _, l := range b.Labels {
		if l >= 0 {
			n++
		}
	}
	return n
}

// Describe returns a canonical description of the model's structure. Peers compare it to confirm that they train the
// same model. A Layer with settings that affect no tensor's shape, such as the number of heads, should implement
// fmt.Stringer and list them.
func Describe(m Model) string {
	var s strings.Builder
	fmt.Fprintf(&s, "sample %+v\n", m.Sample())
	for _, u := range m.Units() {
		fmt.Fprintf(&s, "unit %s\n", u.Name)
		for _, p := range u.Params {
			fmt.Fprintf(&s, "  %s %v init %d %v decay %v\n", p.Name, p.Shape, p.Init.Kind, p.Init.A, p.Decay)
		}
	}
	for i, st := range m.Stages() {
		fmt.Fprintf(&s, "stage %d unit %d %v %T", i, st.Unit, st.Params, st.Layer)
		if l, ok := st.Layer.(fmt.Stringer); ok {
			fmt.Fprintf(&s, " %s", l)
		}
		for _, t := range st.Base {
			fmt.Fprintf(&s, " base %s %v", t.Name, t.Shape)
		}
		s.WriteByte('\n')
	}
	return s.String()
}

// MaxElements limits the number of elements in a tensor, and the number of values in a sample.
const MaxElements = math.MaxInt32

// Validate reports the first fault of m's structure: a name used twice, a dimension below 1, a stage whose unit or
// parameter does not exist, a parameter that no stage uses, a tensor of more than MaxElements.
func Validate(m Model) error {
	units, stages := m.Units(), m.Stages()
	if len(units) == 0 || len(stages) == 0 {
		return fmt.Errorf("model: needs at least one unit and one stage")
	}
	if err := m.Sample().validate(); err != nil {
		return err
	}
	unitOf := map[string]int{}
	for i, u := range units {
		for _, p := range u.Params {
			if err := p.validate(); err != nil {
				return err
			}
			if _, dup := unitOf[p.Name]; dup {
				return fmt.Errorf("model: parameter name %q is used twice", p.Name)
			}
			unitOf[p.Name] = i
		}
	}
	for _, t := range BaseTensors(m) {
		if err := t.validate(); err != nil {
			return err
		}
	}
	return validateStages(units, stages, unitOf)
}

func (s Spec) validate() error {
	for _, n := range []int{s.Floats, s.Tokens, s.Labels} {
		if n < 0 || n > MaxElements {
			return fmt.Errorf("model: a sample of %+v: each number must be from 0 to %d", s, MaxElements)
		}
	}
	if s.Labels < 1 {
		return fmt.Errorf("model: a sample has %d labels: needs at least one label", s.Labels)
	}
	return nil
}

func (p Param) validate() error {
	if p.Name == "" {
		return fmt.Errorf("model: a parameter of shape %v has no name", p.Shape)
	}
	n := 1
	for _, d := range p.Shape {
		if d < 1 {
			return fmt.Errorf("model: parameter %q has shape %v: every dimension must be at least 1", p.Name, p.Shape)
		}
		if d > MaxElements/n {
			return fmt.Errorf("model: parameter %q of shape %v has more than %d elements", p.Name, p.Shape, MaxElements)
		}
		n *= d
	}
	if p.Init.Kind > Normal {
		return fmt.Errorf("model: parameter %q has an unknown Init %d", p.Name, p.Init.Kind)
	}
	return nil
}

func validateStages(units []Unit, stages []Stage, unitOf map[string]int) error {
	used := map[string]bool{}
	for i, st := range stages {
		if st.Unit < 0 || st.Unit >= len(units) || st.Layer == nil {
			return fmt.Errorf("model: stage %d names unit %d of %d, or has no layer", i, st.Unit, len(units))
		}
		for _, n := range st.Params {
			if u, ok := unitOf[n]; !ok || u != st.Unit {
				return fmt.Errorf("model: stage %d uses parameter %q, which is not in its unit %q", i, n, units[st.Unit].Name)
			}
			used[n] = true
		}
	}
	for _, u := range units {
		for _, p := range u.Params {
			if !used[p.Name] {
				return fmt.Errorf("model: parameter %q is used by no stage", p.Name)
			}
		}
	}
	return nil
}
