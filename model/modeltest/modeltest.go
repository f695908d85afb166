// Package modeltest checks that a model follows the contract of package model, above all that Backward computes the
// gradient of Forward. Layers compute only through kernel.Ops, so they also run on a float64 device (modeltest/f64),
// where central differences are accurate to about 1e-9.
package modeltest

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/modeltest/f64"
)

// Config describes the input that Check uses. Zero fields mean the default.
type Config struct {
	Samples int          // samples in the drawn batch; default 3
	Classes int          // labels are drawn from 0..Classes-1, one is -1 (ignored); default 2
	Vocab   int          // tokens are drawn from 0..Vocab-1; default 2
	Batch   *model.Batch // replaces the random batch; not yet encoded, and its Lengths are not used
	Seed    uint64       // seed for the parameters and the batch
}

// Check fails the test unless m follows the contract:
//
//   - model.Validate and a second call of Units, Stages and Sample find nothing wrong;
//   - Forward gives the same bits twice, one loss per label, the same loss for a sample whatever batch it is in, 0 for
//     an ignored label;
//   - Backward writes every gradient, leaves its inputs alone, and agrees with central differences in float64 to 1e-5,
//     for sampled elements of each parameter and for one random direction through all of its elements;
//   - a model.LanguageModel gives the same losses and gradients with Batch.Lengths as with padding;
//   - no memory leaks, and float32 (kernel/ref) agrees with float64 to 1e-3.
//
// Parameters are random and ignore their Init, because zeros and ones would hide bugs.
func Check(t testing.TB, m model.Model, cfg Config) {
	t.Helper()
	if err := check(m, cfg); err != nil {
		t.Fatal(err)
	}
}

func check(m model.Model, cfg Config) error {
	if err := model.Validate(m); err != nil {
		return err
	}
	if before := model.Describe(m); model.Describe(m) != before {
		return errors.New("modeltest: Units, Stages or Sample differ from call to call")
	}
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x5e1f))
	b, err := cfg.batch(m, rng)
	if err != nil {
		return err
	}
	params := drawParams(m, rng)
	exact, err := evaluate(f64.New(), m, params, b)
	if err != nil {
		return fmt.Errorf("modeltest: in float64: %w", err)
	}
	if err := checkLosses(m, params, b, exact); err != nil {
		return err
	}
	if err := checkDifferences(m, params, b, exact, rng); err != nil {
		return err
	}
	if err := checkLengths(m, params, b); err != nil {
		return err
	}
	single, err := evaluate(ref.New(), m, params, b)
	if err != nil {
		return fmt.Errorf("modeltest: on kernel/ref: %w", err)
	}
	return compare(m, single, exact)
}

// batch returns the batch to test with, after Encode.
func (cfg Config) batch(m model.Model, rng *rand.Rand) (*model.Batch, error) {
	s := m.Sample()
	b := cfg.Batch
	if b == nil {
		b = cfg.draw(s, rng)
	}
	if b.N < 1 || len(b.Floats) != b.N*s.Floats || len(b.Tokens) != b.N*s.Tokens || len(b.Labels) != b.N*s.Labels {
		return nil, fmt.Errorf("modeltest: a batch of %d samples with %d floats, %d tokens, %d labels does not fit %+v",
			b.N, len(b.Floats), len(b.Tokens), len(b.Labels), s)
	}
	b = &model.Batch{N: b.N, Floats: b.Floats, Tokens: b.Tokens, Labels: b.Labels}
	raw := b.Floats
	model.EncodeBatch(m, b)
	again := &model.Batch{N: b.N, Floats: raw}
	if model.EncodeBatch(m, again); !bytes.Equal(kernel.Bytes(b.Floats), kernel.Bytes(again.Floats)) {
		return nil, errors.New("modeltest: Encode gives different values the second time: it must be a pure function")
	}
	return b, nil
}

func (cfg Config) draw(s model.Spec, rng *rand.Rand) *model.Batch {
	n, classes, vocab := cfg.Samples, cfg.Classes, cfg.Vocab
	if n == 0 {
		n = 3
	}
	if classes == 0 {
		classes = 2
	}
	if vocab == 0 {
		vocab = 2
	}
	b := &model.Batch{N: n, Floats: make([]float32, n*s.Floats),
		Tokens: make([]int32, n*s.Tokens), Labels: make([]int32, n*s.Labels)}
	for i := range b.Floats {
		b.Floats[i] = float32(rng.NormFloat64())
	}
	for i := range b.Tokens {
		b.Tokens[i] = int32(rng.IntN(vocab))
	}
	for i := range b.Labels {
		b.Labels[i] = int32(rng.IntN(classes))
	}
	if len(b.Labels) > 1 {
		b.Labels[len(b.Labels)-1] = -1
	}
	return b
}

// drawParams draws random parameters. Matrices have standard deviation 1/sqrt(last dimension). The mean is 1 for
// parameters that are initialized to ones, and 0 otherwise.
func drawParams(m model.Model, rng *rand.Rand) map[string][]float32 {
	params := map[string][]float32{}
	draw := func(p model.Param) {
		mean, std := 0.0, 0.3
		if len(p.Shape) > 1 {
			std = 1 / math.Sqrt(float64(p.Shape[len(p.Shape)-1]))
		}
		if p.Init.Kind == model.Ones {
			mean = 1
		}
		v := make([]float32, p.Len())
		for i := range v {
			v[i] = float32(mean + std*rng.NormFloat64())
		}
		params[p.Name] = v
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			draw(p)
		}
	}
	for _, t := range model.BaseTensors(m) {
		draw(t.Param)
	}
	return params
}

// result is what a model computes from a batch, on the host.
type result struct {
	losses []float64
	grads  map[string][]float64
}

// evaluate runs m in strict mode, with and without recomputation. Both runs must give the same bits and leak no memory.
func evaluate(dev kernel.Device, m model.Model, params map[string][]float32, b *model.Batch) (*result, error) {
	defer dev.Close()
	r := NewRunner(dev, m)
	r.strict = true
	for name, v := range params {
		dev.Upload(r.Param(name), kernel.Bytes(v))
	}
	in := model.UploadBatch(dev, b)
	held := dev.Meter().Live(kernel.Activations)
	first, err := r.runOnce(in, false)
	if err != nil {
		return nil, err
	}
	second, err := r.runOnce(in, true)
	if err != nil {
		return nil, err
	}
	if n := dev.Meter().Live(kernel.Activations) - held; n != 0 {
		return nil, fmt.Errorf("two runs leave %d bytes behind: use c.Temp, not c.Out, for scratch buffers", n)
	}
	if !sameBits(first.losses, second.losses) {
		return nil, errors.New("two runs give different losses: " +
			"Forward must be a pure function of parameters, input and batch")
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			if !sameBits(first.grads[p.Name], second.grads[p.Name]) {
				return nil, fmt.Errorf("parameter %q: two runs give different gradients", p.Name)
			}
		}
	}
	return first, nil
}

func (r *Runner) runOnce(in model.DeviceBatch, recompute bool) (*result, error) {
	losses, err := r.Run(in, recompute)
	if err != nil {
		return nil, err
	}
	defer r.dev.Free(losses)
	res := &result{grads: map[string][]float64{}}
	if res.losses, err = r.float64s(losses); err != nil {
		return nil, err
	}
	for name, g := range r.grads {
		if res.grads[name], err = r.float64s(g); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// float64s copies b to the host. Values from an f64 device are not rounded.
func (r *Runner) float64s(b kernel.Buffer) ([]float64, error) {
	if d, ok := r.dev.(*f64.Device); ok {
		return append([]float64(nil), d.Values(b)...), d.Sync()
	}
	f, err := r.Floats(b)
	v := make([]float64, len(f))
	for i := range f {
		v[i] = float64(f[i])
	}
	return v, err
}

func sameBits(a, b []float64) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if math.Float64bits(a[i]) != math.Float64bits(b[i]) {
			return false
		}
	}
	return true
}

// checkLosses checks that ignored labels have no loss, and that a sample's losses don't depend on the rest of the
// batch.
func checkLosses(m model.Model, params map[string][]float32, b *model.Batch, whole *result) error {
	for i, l := range b.Labels {
		if l < 0 && whole.losses[i] != 0 {
			return fmt.Errorf("modeltest: the loss of label %d is %g: want 0, since the label is %d (ignored)",
				i, whole.losses[i], l)
		}
	}
	s := m.Sample()
	for k := range b.N {
		alone := &model.Batch{N: 1,
			Floats: b.Floats[k*s.Floats : (k+1)*s.Floats],
			Tokens: b.Tokens[k*s.Tokens : (k+1)*s.Tokens],
			Labels: b.Labels[k*s.Labels : (k+1)*s.Labels]}
		got, err := evaluate(f64.New(), m, params, alone)
		if err != nil {
			return fmt.Errorf("modeltest: sample %d in a batch of its own: %w", k, err)
		}
		for i, l := range got.losses {
			want := whole.losses[k*s.Labels+i]
			if !almostEqual(l, want) {
				return fmt.Errorf("modeltest: sample %d has loss %g alone but %g in a batch of %d: layers must not mix samples",
					k, l, want, b.N)
			}
		}
	}
	return nil
}

// compare returns an error if a float32 result differs from float64 by more than 1e-3 of the tensor's norm.
func compare(m model.Model, single, exact *result) error {
	const tol = 1e-3
	var biggest float64
	for _, g := range exact.grads {
		biggest = max(biggest, norm(g))
	}
	if err := near("losses", single.losses, exact.losses, tol*norm(exact.losses)); err != nil {
		return err
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			g := exact.grads[p.Name]
			what := fmt.Sprintf("gradient of %q", p.Name)
			if err := near(what, single.grads[p.Name], g, tol*norm(g)+1e-6*biggest); err != nil {
				return err
			}
		}
	}
	return nil
}

// near returns an error if the norm of got - want exceeds tol. The error names the element that differs most.
func near(what string, got, want []float64, tol float64) error {
	diff, worst := make([]float64, len(got)), 0
	for i := range got {
		diff[i] = got[i] - want[i]
		if !(math.Abs(diff[i]) <= math.Abs(diff[worst])) {
			worst = i
		}
	}
	if d := norm(diff); !(d <= tol) {
		return fmt.Errorf("modeltest: %s: kernel/ref and float64 differ by %.3g (limit %.3g); element %d: %g, want %g",
			what, d, tol, worst, got[worst], want[worst])
	}
	return nil
}

func norm(v []float64) float64 {
	s := 0.0
	for _, e := range v {
		s += e * e
	}
	return math.Sqrt(s)
}
