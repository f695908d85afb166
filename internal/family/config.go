package family

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"shoal/internal/jsonobj"
)

// ownPrefix begins the model_type of a model that no other program knows. Without it, other programs would mistake
// Shoal's vision transformer for their own, fail to find the tensors they expect, and continue with random parameters.
const ownPrefix = "shoal-"

// Read returns the model that the standard keys of a config.json describe. It records any problem in c.
func Read(c *jsonobj.Object) Shape {
	kind := jsonobj.Get(c, "model_type", "")
	var known []string
	for _, r := range table {
		if r.private {
			continue
		}
		if r.modelType == kind {
			m := r.read(c)
			if m.Type = r.name; !Stretches(m.Type, m.RopeScaling) {
				c.Fail("rope_type %.40q is not supported for %s: choose another model", m.RopeScaling, r.title)
			}
			return m
		}
		known = append(known, r.modelType)
	}
	if kind == "gemma3" {
		c.Fail("this Gemma 3 also reads images, which is not supported: choose one of type gemma3_text, such as 1B")
	}
	c.Fail("model_type %.40q is not supported: choose a model of type %s", kind, oneOf(known))
	return Shape{}
}

// Write returns the keys of config.json that define the architecture of a model from a valid run file. It uses the form
// of transformers 4, which transformers 5 and the converters of other programs read too.
func Write(m Shape) map[string]any {
	r, ok := find(m.Type)
	if !ok { // a program's own model
		return map[string]any{"model_type": ownPrefix + m.Type}
	}
	keys := map[string]any{}
	if !r.private {
		m.Positions, m.Hidden = cmp.Or(m.Positions, m.Context), cmp.Or(m.Hidden, 4*m.Dim)
		keys = r.write(m)
	}
	keys["model_type"] = r.modelType
	return keys
}

// OnlyInRunFile reports whether a config.json with this model_type leaves it to its run file to describe m.
func OnlyInRunFile(m Shape, modelType string) bool {
	r, _ := find(m.Type)
	return r.private && (modelType == r.modelType || r.formerType != "" && modelType == r.formerType)
}

// LacksUsualTokens reports whether config.json must keep other programs from assuming the family's usual ids for the
// start and end of a text.
func LacksUsualTokens(m Shape, hasParent bool) bool {
	r, _ := find(m.Type)
	return r.traits.Language && !r.usualTokens(m, hasParent)
}

// Float formats x so that Python never reads it as an integer, which transformers would complain about.
func Float(x float64) json.Number {
	s := strconv.FormatFloat(x, 'g', -1, 64)
	if !strings.ContainsAny(s, ".e") {
		s += ".0"
	}
	return json.Number(s)
}
