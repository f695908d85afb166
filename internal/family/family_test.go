package family

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"shoal/internal/jsonobj"
	"shoal/model/lora"
)

func TestRecordsAreComplete(t *testing.T) {
	names, modelTypes := map[string]bool{"": true, "custom": true}, map[string]bool{"": true}
	for i, r := range table {
		for lack, lacks := range map[string]bool{
			"a name of its own":          names[r.name],
			"a modelType of its own":     modelTypes[r.modelType],
			"a title":                    r.title == "",
			"one of Vision and Language": r.traits.Vision == r.traits.Language,
			"build":                      r.build == nil,
			"read and write":             !r.private && (r.read == nil || r.write == nil),
			"usualTokens":                r.traits.Language && r.usualTokens == nil,
			"lora.Targets":               r.traits.Language && len(r.lora.Targets) == 0,
		} {
			if lacks {
				t.Errorf("row %d (%q) needs %s", i+1, r.name, lack)
			}
		}
		names[r.name], modelTypes[r.modelType] = true, true
	}
}

func parse(t *testing.T, keys map[string]any) *jsonobj.Object {
	t.Helper()
	content, err := json.Marshal(keys)
	if err != nil {
		t.Fatal(err)
	}
	c, err := jsonobj.Parse("config.json", content)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Other programs choose their code by the class, and peft finds the layers by these names.
func TestRecordsHaveTheirNames(t *testing.T) {
	classes := map[string]bool{"": true}
	for _, r := range table {
		if r.private {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			m := Shape{Type: r.name, Vocab: 8, Context: 4, Dim: 4, Depth: 1, Heads: 1, Image: 2, Patch: 1, Channels: 1,
				NormEps: 1e-5, RopeTheta: 1e4}
			c := parse(t, Write(m))
			class := strings.Join(jsonobj.Get(c, "architectures", []string{}), " ")
			if classes[class] {
				t.Errorf("architectures is %q, want a class of its own", class)
			}
			classes[class] = true
			if m = Read(c); c.Err != nil {
				t.Fatalf("it refuses its own config.json: %v", c.Err)
			}
			if !r.traits.Language {
				return
			}
			m.Context = m.Positions
			network, err := Build(m)
			if err != nil {
				t.Fatal(err)
			}
			layers := map[string]bool{}
			for name := range lora.Layers(network) {
				layers[name[strings.LastIndex(name, ".")+1:]] = true
			}
			if want := slices.Sorted(maps.Keys(layers)); !slices.Equal(r.lora.Targets, want) {
				t.Errorf("lora.Targets is %q, but the linear layers are %q", r.lora.Targets, want)
			}
		})
	}
}

func TestUnknownTypeIsAnError(t *testing.T) {
	for _, name := range []string{"rnn", "custom", ""} {
		// These sizes would make a valid vision transformer.
		m := Shape{Type: name, Image: 4, Patch: 2, Channels: 1, Dim: 4, Depth: 1, Heads: 1, Classes: 2}
		if _, err := Build(m); err == nil || !strings.Contains(err.Error(), "is not built in: use vit, gpt, llama") {
			t.Errorf("Build of %q: %v", name, err)
		}
		if traits := TraitsOf(name); traits != (Traits{}) {
			t.Errorf("%q has the traits %+v", name, traits)
		}
		c := parse(t, map[string]any{"model_type": name})
		if Read(c); c.Err == nil || !strings.Contains(c.Err.Error(), "choose a model of type gpt2, llama") {
			t.Errorf("Read of %q: %v", name, c.Err)
		}
	}
}
