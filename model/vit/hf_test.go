package vit_test

import (
	"strings"
	"testing"

	"shoal/model"
	"shoal/model/modeltest"
	"shoal/model/vit"
)

func newHF(t *testing.T, c vit.HFConfig) *vit.HF {
	m, err := vit.NewHF(c)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestHFGradients(t *testing.T) {
	for _, hidden := range []int{0, 3} {
		modeltest.Check(t, newHF(t, vit.HFConfig{Config: small, Hidden: hidden}), modeltest.Config{Classes: small.Classes})
	}
}

func TestHFConfigErrors(t *testing.T) {
	for want, c := range map[string]vit.HFConfig{
		"vit: image is 0": {},
		"hidden is -1":    {Config: small, Hidden: -1},
		"norm_eps is -1":  {Config: small, NormEps: -1},
	} {
		if _, err := vit.NewHF(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestDescribeTellsEpsilon(t *testing.T) {
	a, b := newHF(t, vit.HFConfig{Config: small}), newHF(t, vit.HFConfig{Config: small, NormEps: 1e-6})
	if model.Describe(a) == model.Describe(b) {
		t.Error("models with different epsilons have the same description")
	}
}
