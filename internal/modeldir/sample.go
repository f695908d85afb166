package modeldir

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"shoal/internal/setting"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/gpt"
)

// Continues reports whether this is a byte-level language model, which Sample requires.
func (m *Model) Continues() bool {
	g, ok := m.Task.Model.(*gpt.Model)
	return ok && (g.Config().Vocab == 256 || m.Task.Run.Data.Bytes())
}

// Sampling has the same fields as shoal.Sampling, which documents them.
type Sampling struct {
	Prompt      string
	Tokens      int
	Temperature float64
	TopK        int
	Seed        uint64
}

// Sample verifies the model, then writes the prompt and its continuation to w.
func (m *Model) Sample(ctx context.Context, w io.Writer, s Sampling) error {
	g, ok := m.Task.Model.(*gpt.Model)
	if !ok || !m.Continues() {
		return fmt.Errorf("this is not a byte-level language model: only those can continue a text")
	}
	switch {
	case s.Tokens < 0:
		return setting.Invalid("tokens", fmt.Errorf("%d is not allowed here, use 0 or more", s.Tokens))
	case s.TopK < 0:
		return setting.Invalid("top-k", fmt.Errorf("%d is not allowed here, use 1 or more, or 0 for all", s.TopK))
	case !(s.Temperature >= 0 && s.Temperature <= 100):
		return setting.Invalid("temperature", fmt.Errorf("%v is not allowed here, use 0 to 100", s.Temperature))
	}
	dev, err := cpu.New(cpu.Config{})
	if err != nil {
		return err
	}
	defer dev.Close()
	if _, err := m.Verify(ctx, dev, m.Task); err != nil {
		return err
	}
	params, err := m.load(dev)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, s.Prompt); err != nil {
		return err
	}
	text := []byte(s.Prompt)
	if len(text) == 0 {
		text = []byte("\n")
	}
	key := ref.Hash64(s.Seed, "sample")
	for i := range s.Tokens {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		scores, err := nextScores(dev, g, params, text[max(0, len(text)-g.Config().Context):])
		if err != nil {
			return err
		}
		if slices.ContainsFunc(scores, func(v float32) bool { return v-v != 0 }) { // NaN or infinite
			return fmt.Errorf("after %d bytes the model's scores are not finite: "+
				"its training diverged, see the losses in the report", i)
		}
		next := pick(scores, s, float64(ref.Counter(key, uint64(i))>>11)/(1<<53))
		text = append(text, next)
		if _, err := w.Write([]byte{next}); err != nil {
			return err
		}
	}
	return nil
}

// load uploads all parameters to the device, rounded as they were during training.
func (m *Model) load(dev kernel.Device) (map[string]kernel.Buffer, error) {
	params := map[string]kernel.Buffer{}
	for _, u := range m.Task.Model.Units() {
		for _, p := range u.Params {
			v := make([]float32, p.Len())
			if err := m.read(p.Name, 0, v); err != nil {
				return nil, err
			}
			if m.Task.ParamType() == kernel.BF16 {
				for i := range v {
					v[i] = ref.FromBF16(ref.ToBF16(v[i]))
				}
			}
			params[p.Name] = dev.Alloc(kernel.Parameters, kernel.F32, len(v))
			dev.Upload(params[p.Name], kernel.Bytes(v))
		}
	}
	return params, dev.Sync()
}

// nextScores returns the model's logits for the byte after text. text must be non-empty and fit in the context.
func nextScores(dev kernel.Device, g *gpt.Model, params map[string]kernel.Buffer, text []byte) ([]float32, error) {
	c := g.Config()
	b := &model.Batch{N: 1, Tokens: make([]int32, c.Context), Labels: make([]int32, c.Context)}
	for i := range b.Labels {
		b.Labels[i] = -1
	}
	for i, x := range text {
		b.Tokens[i] = int32(x)
	}
	in := model.UploadBatch(dev, b)
	defer in.Free(dev)
	var x, y kernel.Buffer
	stages := g.Stages()
	for i, st := range stages {
		ctx := model.NewCtx(dev, in)
		var p []kernel.Buffer
		for _, name := range st.Params {
			p = append(p, params[name])
		}
		if i < len(stages)-1 {
			y = st.Layer.Forward(ctx, p, x)
		} else {
			y = g.Logits(ctx, p, x)
		}
		ctx.EndCall()
		ctx.Drop()
		dev.Free(x)
		x = y
	}
	defer dev.Free(x)
	scores := make([]float32, c.Vocab)
	return scores, dev.Download(kernel.Bytes(scores), x.Slice((len(text)-1)*c.Vocab, c.Vocab))
}

// pick chooses a byte by its score; u is uniform in [0, 1). Tokens above 255 are never chosen.
func pick(scores []float32, s Sampling, u float64) byte {
	order := make([]int, min(256, len(scores)))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		switch {
		case scores[a] > scores[b]:
			return -1
		case scores[a] < scores[b]:
			return 1
		}
		return 0
	})
	if s.Temperature == 0 {
		return byte(order[0])
	}
	if s.TopK > 0 {
		order = order[:min(s.TopK, len(order))]
	}
	weights, sum := make([]float64, len(order)), 0.0
	for i, o := range order {
		weights[i] = math.Exp(float64(scores[o]-scores[order[0]]) / s.Temperature)
		sum += weights[i]
	}
	for i, w := range weights {
		if u -= w / sum; u < 0 {
			return byte(order[i])
		}
	}
	return byte(order[len(order)-1])
}
