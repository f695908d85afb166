package nn

import (
	"fmt"
	"slices"

	"shoal/model"
)

// Stack lays out a transformer: an embedding, blocks and a head. Each function declares a stage's parameters and
// returns its layer.
type Stack struct {
	Embed, Block, Head func(*Params) model.Layer

	Depth     int
	BlockName string // block i is named BlockName.i
}

// Build returns the units and the stages. The root unit holds the embedding and the head, and each block has its own.
func (s Stack) Build() (units []model.Unit, stages []model.Stage) {
	units = []model.Unit{{Name: "root"}}
	add := func(unit int, prefix string, declare func(*Params) model.Layer) {
		ps, u := &Params{Prefix: prefix}, &units[unit]
		stage := model.Stage{Unit: unit, Layer: declare(ps)}
		for _, p := range ps.List {
			stage.Params = append(stage.Params, p.Name)
			if tied := slices.ContainsFunc(u.Params, func(q model.Param) bool { return q.Name == p.Name }); !tied {
				u.Params = append(u.Params, p)
			}
		}
		stages = append(stages, stage)
	}
	add(0, "", s.Embed)
	for i := range s.Depth {
		name := fmt.Sprintf("%s.%d", s.BlockName, i)
		units = append(units, model.Unit{Name: name})
		add(1+i, name+".", s.Block)
	}
	add(0, "", s.Head)
	return units, stages
}
