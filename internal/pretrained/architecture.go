package pretrained

import (
	"cmp"
	"io/fs"
	"maps"
	"reflect"
	"slices"

	"shoal/internal/family"
	"shoal/internal/jsonobj"
	"shoal/runfile"
)

// Architecture returns the model that a folder's config.json describes. Absent keys have the defaults of transformers.
// It refuses any setting that Shoal would compute differently. Context is 0 unless Shoal trained the model.
func Architecture(fsys fs.FS) (runfile.Model, error) {
	config, err := readConfig(fsys)
	if err != nil {
		return runfile.Model{}, err
	}
	parse := parseModel
	if config.Has("shoal_run_file") {
		parse = parseOwn
	}
	m := parse(config)
	return m, config.Err
}

// Describe is the inverse of Architecture. It returns the keys of config.json that define an architecture.
func Describe(m runfile.Model) map[string]any { return family.Write(family.Shape(m)) }

// parseOwn returns the model described by the run file that Shoal embeds in config.json. Other programs read the
// standard keys instead, so those keys must agree with the run file.
func parseOwn(c *jsonobj.Object) runfile.Model {
	run, err := runfile.Parse([]byte(jsonobj.Get(c, "shoal_run_file", "")))
	if err != nil {
		c.Fail("shoal_run_file: %v", err)
		return runfile.Model{}
	}
	m := run.WithoutPaths().Model
	m.Positions = cmp.Or(m.Positions, m.Context)
	want, kind := Describe(m), jsonobj.Get(c, "model_type", "")
	const changed = "%s is %v, but shoal_run_file implies %v: the file was changed"
	switch {
	case m.Type == runfile.Custom:
		c.Fail("this is a Go program's own model: only that program can run it")
	case family.OnlyInRunFile(family.Shape(m), kind):
	case kind != want["model_type"]:
		c.Fail(changed, "model_type", kind, want["model_type"])
	default:
		got := Describe(parseModel(c))
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(want))) { // derived keys such as n_ctx come last
			if !reflect.DeepEqual(got[key], want[key]) {
				c.Fail(changed, key, got[key], want[key])
			}
		}
	}
	return m
}

func parseModel(c *jsonobj.Object) runfile.Model {
	for _, key := range []string{"quantization_config", "quantization"} {
		if c.Has(key) {
			c.Fail("it has %s, but quantized models are not supported: download the original model", key)
		}
	}
	if len(jsonobj.Get(c, "pruned_heads", map[string]any{})) > 0 {
		c.Fail("pruned_heads is not supported: choose another model")
	}
	m := runfile.Model(family.Read(c))
	code := jsonobj.Get(c, "auto_map", map[string]any{})
	named := code["AutoModelForCausalLM"] != nil || code["AutoModelForImageClassification"] != nil
	if named && !family.NamesOwnCode(m.Type) {
		c.Fail("auto_map asks for the model's own Python code, which is not supported: choose another model")
	}
	return m
}
