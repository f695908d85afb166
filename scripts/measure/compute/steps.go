package compute

import (
	"fmt"
	"time"

	"shoal/kernel/cpu"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/vit"
	"shoal/scripts/internal/match"
	"shoal/scripts/internal/trainer"
)

// stepMatch is a whole training step: forward, backward, AdamW.
type stepMatch struct {
	match.Match
	kind       string // "vit" or "gpt"
	config     map[string]int
	batch      int
	eager      float64 // target speedup over PyTorch's eager mode
	threads    int
	parameters int
	missing    string // why a PyTorch variant is unavailable
	device     *clocked
	trainer    *trainer.Trainer
	busy       time.Duration // total time of the measured steps
}

// steps returns the models to train. models.py builds PyTorch's models from the same keys.
func steps(threads int) []*stepMatch {
	image := func(dim, heads int) map[string]int {
		return map[string]int{"image": 28, "patch": 7, "channels": 1, "dim": dim, "depth": 12, "heads": heads, "classes": 10}
	}
	text := map[string]int{"vocab": 256, "context": 256, "dim": 384, "depth": 6, "heads": 6}
	return []*stepMatch{
		{Match: match.Match{Name: "ViT", Shape: "12 x 64"}, kind: "vit", config: image(64, 4),
			batch: 64, eager: 1.3, threads: threads},
		{Match: match.Match{Name: "ViT", Shape: "12 x 192"}, kind: "vit", config: image(192, 3),
			batch: 64, eager: 1.3, threads: threads},
		{Match: match.Match{Name: "GPT", Shape: "6 x 384"}, kind: "gpt", config: text,
			batch: 16, eager: 1.15, threads: threads},
	}
}

// model returns Shoal's model and its number of classes.
func (s *stepMatch) model() (model.Model, int, error) {
	c := s.config
	if s.kind == "gpt" {
		m, err := gpt.New(gpt.Config{Vocab: c["vocab"], Context: c["context"],
			Dim: c["dim"], Depth: c["depth"], Heads: c["heads"]})
		return m, c["vocab"], err
	}
	m, err := vit.New(vit.Config{Image: c["image"], Patch: c["patch"], Channels: c["channels"],
		Dim: c["dim"], Depth: c["depth"], Heads: c["heads"], Classes: c["classes"]})
	return m, c["classes"], err
}

// prepare sets up both sides, and checks that their models have the same number of parameters.
func (s *stepMatch) prepare(t match.Torch) error {
	m, classes, err := s.model()
	if err != nil {
		return err
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			s.parameters += p.Len()
		}
	}
	dev, err := cpu.New(cpu.Config{Threads: s.threads})
	if err != nil {
		return err
	}
	s.device = &clocked{Device: dev}
	data := trainer.NewSamples(m.Sample(), s.batch, classes)
	if s.trainer, err = trainer.New(m, data, s.batch/s.threads, s.device); err != nil {
		return err
	}
	s.device.products, s.device.attention = 0, 0
	s.Ours = &match.Side{Name: "shoal", Turn: s.turn}
	theirs, sides, err := t.Make(match.Step(s.kind, s.config, s.batch))
	if err != nil {
		return err
	}
	if theirs.Parameters != s.parameters {
		return fmt.Errorf("%s %s: PyTorch's model has %d parameters, ours %d",
			s.Name, s.Shape, theirs.Parameters, s.parameters)
	}
	s.Theirs, s.missing = sides, theirs.Missing
	return nil
}

func (s *stepMatch) turn(d time.Duration) (float64, error) {
	start := time.Now()
	defer since(&s.busy, start)
	return s.trainer.Turn(d)
}

// share returns the fractions of Shoal's time spent in matrix products and in attention, including its products.
func (s *stepMatch) share() (products, attention float64) {
	d := s.device
	return d.products.Seconds() / s.busy.Seconds(), d.attention.Seconds() / s.busy.Seconds()
}
