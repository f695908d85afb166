package lora

import "shoal/model"

// Frozen returns base without adapters: all of its parameters become base tensors, and its units are empty.
func Frozen(base model.LanguageModel) *Model {
	m := &Model{LanguageModel: base, stages: freeze(base)}
	for _, u := range base.Units() {
		m.units = append(m.units, model.Unit{Name: u.Name})
	}
	return m
}
