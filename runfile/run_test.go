package runfile

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// keysOf returns the keys that a struct's tags declare.
func keysOf(t reflect.Type, prefix string) []string {
	var keys []string
	for i := range t.NumField() {
		f := t.Field(i)
		key := prefix + f.Tag.Get("yaml")
		if f.Type.Kind() == reflect.Struct {
			keys = append(keys, keysOf(f.Type, key+".")...)
			continue
		}
		keys = append(keys, key)
	}
	return keys
}

// valueAt follows a key's tags through the struct.
func valueAt(v reflect.Value, key string) any {
	for _, part := range strings.Split(key, ".") {
		for i := range v.NumField() {
			if v.Type().Field(i).Tag.Get("yaml") == part {
				v = v.Field(i)
				break
			}
		}
	}
	return v.Addr().Interface()
}

func TestFieldsCoverTheStruct(t *testing.T) {
	var r Run
	list := fields(&r)
	var keys []string
	for i := range list {
		f := &list[i]
		keys = append(keys, f.key)
		if f.value != valueAt(reflect.ValueOf(&r).Elem(), f.key) {
			t.Errorf("%s does not point to the field with that tag", f.key)
		}
	}
	promised := keysOf(reflect.TypeFor[Run](), "")
	seen := map[string]bool{}
	for _, k := range keys {
		seen[k] = true
	}
	for _, k := range promised {
		if !seen[k] {
			t.Errorf("%s has no entry in fields", k)
		}
	}
	if len(keys) != len(promised) {
		t.Errorf("fields has %d keys, the struct %d", len(keys), len(promised))
	}
}

// The documentation has one row for each key, with its default and what is allowed.
func TestDocumentation(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "docs", "reference", "run-file.md"))
	if err != nil {
		t.Fatal(err)
	}
	r := allDefaults()
	rows := regexp.MustCompile("(?m)^\\| `.*$").FindAllString(string(text), -1)
	var want []string
	for _, f := range fields(&r) {
		value := f.text()
		if value == "" {
			value = `""`
		}
		want = append(want, fmt.Sprintf("| `%s` | `%s` | %s | %s |", f.key, value, f.allowed, f.help))
	}
	if !slices.Equal(rows, want) {
		lacking := slices.DeleteFunc(want, func(row string) bool { return slices.Contains(rows, row) })
		t.Errorf("docs/reference/run-file.md has other rows, or another order. It lacks:\n%s", strings.Join(lacking, "\n"))
	}
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1) {
		if _, err := Parse(block[1]); err != nil {
			t.Errorf("an example in docs/reference/run-file.md: %v\n%s", err, block[1])
		}
	}
}

// Run files rely on the defaults of the keys that they leave out, so a changed default changes their results.
func TestDefaultsNeverChange(t *testing.T) {
	want := Run{
		Name: "digits",
		Model: Model{Type: "vit", Image: 28, Patch: 7, Channels: 1, Dim: 64, Depth: 12, Heads: 4, Classes: 10,
			Vocab: 256, Context: 128, NormEps: 1e-5, RopeTheta: 10000, RopeScaling: "none",
			RopeFactor: 8, RopeLowFreq: 1, RopeHighFreq: 4, RopePositions: 8192},
		LoRA: LoRA{Alpha: 16, Targets: "all-linear", Base: "bf16"},
		Data: Data{Source: "digits", Samples: 60000, Eval: 2000, Seed: 1, Width: 16},
		Train: Train{Steps: 450, Batch: 64, Microbatch: 8, LR: 0.002, Schedule: "cosine", Warmup: 20,
			Beta1: 0.9, Beta2: 0.95, Eps: 1e-8, WeightDecay: 0.05, Clip: 1, Seed: 1, Keep: "last",
			Islands: 1, Inner: 30, OuterLR: 0.9, OuterMomentum: 0.6},
		Mesh: Mesh{Strategy: "fsdp", Backups: 1, Wrap: "block", Reshard: "auto", Recompute: "auto", AuditEvery: 50,
			Timing: "lan", LostAfter: 60, Offload: "none", Standby: "auto"},
		Precision:  Precision{Params: "bf16", Reduce: "fixed32", Exact: true, Compute: "float32", Outer: "int4"},
		Trust:      Trust{Volunteers: "none"},
		Wire:       Wire{Packing: "auto"},
		Checkpoint: Checkpoint{Keep: 2},
	}
	if got := allDefaults(); got != want {
		t.Errorf("the defaults are\n%+v\nwant\n%+v", got, want)
	}
}

// An almost empty file gives the same run as one that spells out the defaults.
func TestDefault(t *testing.T) {
	def := Default()
	if err := def.Validate(); err != nil {
		t.Fatal(err)
	}
	const same = `
name: digits
model: {type: vit, image: 28, patch: 7, channels: 1, dim: 64, depth: 12, heads: 4, classes: 10}
data: {source: digits}
train: {steps: 450, batch: 64, microbatch: 8, lr: 2e-3, schedule: cosine, warmup: 20,
  weight_decay: 0.05, clip: 1.0, seed: 1}
mesh: {strategy: fsdp, backups: 1, wrap: block}
precision: {params: bf16, reduce: fixed32}
wire: {packing: auto}
`
	for _, text := range []string{same, "{}", "name: digits", string(Marshal(def))} {
		if got, err := Parse([]byte(text)); err != nil || got != def {
			t.Errorf("Parse(%q) = %+v, %v, want the default run", text, got, err)
		}
	}
}

func TestParse(t *testing.T) {
	text := `
name: my-run_2.0   # a comment
model: {type: vit, image: 14, patch: 2, dim: 16, depth: 3, heads: 1, classes: 12}
data: {source: digits, samples: 100, eval: 0, seed: 18446744073709551615}
train:
  steps: 30
  batch: 5
  microbatch: 5
  lr: 1e-3
  min_lr: .0001
  warmup: 30
  beta1: 0
  beta2: 0.999
  eps: 1e-6
  weight_decay: -0.0
  clip: 0
  seed: 0
mesh: {strategy: ddp, backups: 8, reshard: false, recompute: never, audit_every: 0,
  timing: wan, lost_after: 3600, offload: cpu}
precision: {params: fp32, exact: false, compute: bf16}
wire: {packing: off}
checkpoint: {every: 7, keep: 3}
`
	want := Run{
		Name:  "my-run_2.0",
		Model: Model{Type: "vit", Image: 14, Patch: 2, Channels: 1, Dim: 16, Depth: 3, Heads: 1, Classes: 12},
		Data:  Data{Source: "digits", Samples: 100, Seed: math.MaxUint64},
		Train: Train{Steps: 30, Batch: 5, Microbatch: 5, LR: 1e-3, MinLR: 1e-4, Schedule: "cosine", Warmup: 30, Beta2: 0.999,
			Eps: 1e-6, Keep: "last", Islands: 1},
		Mesh: Mesh{Strategy: "ddp", Backups: 8, Wrap: "block", Reshard: "false", Recompute: "never", Timing: "wan",
			LostAfter: 3600, Offload: "cpu", Standby: "auto"},
		Precision: Precision{Params: "fp32", Reduce: "fixed32", Compute: "bf16"},
		Wire:      Wire{Packing: "off"},

		Checkpoint: Checkpoint{Every: 7, Keep: 3},
	}
	got, err := Parse([]byte(text))
	if err != nil || got != want {
		t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
	}
	if again, err := Parse(Marshal(got)); err != nil || again != got {
		t.Errorf("Marshal and Parse give %+v, %v\nwant %+v", again, err, got)
	}
	if !bytes.Contains(got.Canonical(), []byte("train.weight_decay=0\n")) {
		t.Errorf("minus zero is not canonical:\n%s", got.Canonical())
	}
}

func TestParseCustom(t *testing.T) {
	got, err := Parse([]byte("model: {type: custom}\ndata: {source: custom}\n"))
	want := Default()
	want.Model, want.Data = Model{Type: Custom}, Data{Source: Custom}
	if err != nil || got != want {
		t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
	}
	if again, err := Parse(Marshal(got)); err != nil || again != got {
		t.Errorf("Marshal and Parse give %+v, %v\nwant %+v", again, err, got)
	}
	if err := got.Validate(); err != nil {
		t.Error(err)
	}
	got.Model.Dim = 3
	if err := got.Validate(); err == nil || !strings.Contains(err.Error(), "model.dim") {
		t.Errorf("a custom model with a dim: %v", err)
	}
}

func TestParseErrors(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"empty", "", "it is empty"},
		{"only a comment", "# nothing\n", "it is empty"},
		{"null", "~", "it is empty"},
		{"a list", "- a", "line 1: a run file has sections such as"},
		{"a text", "digits", "line 1: a run file has sections such as"},
		{"unknown section", "name: a\nmodle: {}", `line 2: unknown key "modle", use model`},
		{"foreign section", "name: a\noptimizer: {}",
			`line 2: unknown key "optimizer", a run file has name, model, lora, data, train, mesh, precision, wire,`},
		{"unknown key", "model:\n  dim: 64\n  bias: 3", `line 3: unknown key "model.bias", model has type, from, image`},
		{"mistyped key", "train:\n  stesp: 3", `line 2: unknown key "train.stesp", use steps`},
		{"key of another trainer", "train: {learning-rate: 3}", `line 1: unknown key "train.learning-rate", use lr`},
		{"key of another section", "model: {batch_size: 3}",
			"line 1: unknown key \"model.batch_size\", use `train: {batch: ...}`"},
		{"key outside its section", "lr: 3", "line 1: unknown key \"lr\", use `train: {lr: ...}`"},
		{"dotted key", "model.dim: 3", "unknown key \"model.dim\", use `model: {dim: ...}`"},
		{"key that is a list", "? [a]\n: b", `line 1: unknown key ""`},
		{"merge key", "<<: {name: x}", `unknown key "<<"`},
		{"key twice", "model:\n  dim: 64\n  dim: 64", `line 3: key "model.dim" appears twice, first on line 2`},
		{"section twice", "model: {}\nmodel: {}", `line 2: key "model" appears twice, first on line 1`},
		{"section without keys", "data:\n",
			"line 1: data: is a section, write it as `data: {key: value, ...}`, with the keys source, path, samples"},
		{"section that is a number", "data: 3\n", "line 1: data: is a section"},
		{"text for a number", "model:\n  dim: wide",
			`line 2: model.dim: "wide" is not allowed here, use a whole number from 1 to 16384`},
		{"no value", "model: {dim: }", "line 1: model.dim: has no value, give it one or leave it out"},
		{"list for a number", "model: {dim: [1]}", `model.dim: "a list" is not allowed here`},
		{"mapping for a text", "mesh: {wrap: {layers: 2}}",
			"mesh.wrap: \"a mapping\" is not allowed here, use `block`, `layers:K`, `bytes:N`"},
		{"fraction", "train: {steps: 1.5}", `train.steps: "1.5" is not allowed here`},
		{"octal", "train: {steps: 010}", `train.steps: "010" is not allowed here`},
		{"hexadecimal", "train: {steps: 0x10}", `train.steps: "0x10" is not allowed here`},
		{"zero steps", "train: {steps: 0}", `train.steps: "0" is not allowed here, use a whole number from 1 to`},
		{"negative", "train: {steps: -1}", `train.steps: "-1" is not allowed here`},
		{"huge", "train: {steps: 99999999999999999999}", `train.steps: "99999999999999999999" is not allowed here`},
		{"huge seed", "train: {seed: 18446744073709551616}", "train.seed: "},
		{"negative seed", "train: {seed: -1}", "train.seed: "},
		{"NaN", "train: {lr: .nan}", `train.lr: ".nan" is not allowed here, use a number from`},
		{"infinity", "train: {lr: .inf}", "train.lr: "},
		{"overflow", "train: {lr: 1e999}", "train.lr: "},
		{"negative rate", "train: {lr: -1e-3}", "train.lr: "},
		{"rate of zero", "train: {lr: 0}", "train.lr: "},
		{"beta of one", "train: {beta1: 1}", "train.beta1: "},
		{"truth value", "mesh: {reshard: 1}", "mesh.reshard: \"1\" is not allowed here, use `auto`, `true`, `false`"},
		{"yes", "mesh: {reshard: yes}", "mesh.reshard: "},
		{"name with a line break", `name: "a\nb"`, `name: "a\nb" is not allowed here`},
		{"long name", "name: " + strings.Repeat("a", 65), `name: "aaaa`},
		{"unknown strategy", "mesh: {strategy: hsdp}",
			"mesh.strategy: \"hsdp\" is not allowed here, use `fsdp`, `zero2`, `zero1`, `ddp`, `pipeline`, `central`"},
		{"checkpoints of a fraction", "checkpoint: {every: 0.5}",
			`checkpoint.every: "0.5" is not allowed here, use a whole number from 0 to 1000000000`},
		{"no checkpoints to keep", "checkpoint: {every: 5, keep: 0}",
			`checkpoint.keep: "0" is not allowed here, use a whole number from 1 to 1000`},
		{"backups", "mesh: {backups: 9}", `mesh.backups: "9" is not allowed here, use a whole number from 0 to 8`},
		{"timing", "mesh: {timing: slow}", "mesh.timing: \"slow\" is not allowed here, use `lan`, `wan`"},
		{"never waited for", "mesh: {lost_after: 0}",
			`mesh.lost_after: "0" is not allowed here, use a whole number from 1 to 86400`},
		{"unknown reduce", "precision: {reduce: int8}",
			"precision.reduce: \"int8\" is not allowed here, use `fixed32`, `fixed16`, `fp32`, `bf16`"},
		{"channels", "model: {channels: 3}", "line 1: model.channels: 3 is not allowed here, digits have 1"},
		{"classes", "model: {classes: 9}", "line 1: model.classes: 9 is not allowed here, digits have 10"},
		{"patch", "model: {patch: 5, image: 28}", "line 1: model.patch: 5 does not divide model.image, 28"},
		{"patch for images of a size", "model: {patch: 5}\ndata: {source: mnist}",
			"line 1: model.patch: 5 does not divide model.image, 28"},
		{"heads", "model:\n  dim: 64\n  heads: 5", "line 3: model.heads: 5 does not divide model.dim, 64"},
		{"microbatch", "train: {microbatch: 65, batch: 64}", "line 1: train.microbatch: 65 is more than train.batch, 64"},
		{"warmup", "train:\n  steps: 10\n  warmup: 11", "line 3: train.warmup: 11 is more than train.steps, 10"},
		{"min_lr", "train: {min_lr: 1, lr: 0.002}", "line 1: train.min_lr: 1 is more than train.lr, 0.002"},
		{"images for tokens", "model: {type: gpt}\ndata: {source: digits}",
			"line 2: data.source: digits is for model.type vit, not gpt"},
		{"text for images", "model: {type: vit}\ndata: {source: text}",
			"line 2: data.source: text is for model.type gpt, not vit"},
		{"custom model with drawn data", "model: {type: custom}\ndata: {source: digits}",
			"line 2: data.source: digits is for model.type vit, not custom"},
		{"bf16 in an exact run", "precision: {compute: bf16, exact: true}",
			"line 1: precision.compute: bf16 changes the result, because only GPUs use it: set exact: false as well"},
		{"path of drawn data", "data: {source: digits, path: x}", "data.path: has no meaning with data.source digits"},
		{"key of the gpt in a vit", "model: {type: vit, context: 64}",
			"line 1: model.context: has no meaning with model.type vit, leave it out"},
		{"vocab for text", "data: {source: text}\nmodel: {vocab: 255}",
			"line 2: model.vocab: 255 is not allowed here, text has 256 different bytes"},
		{"more scores than fit", "model: {vocab: 16777216, context: 65536}",
			"line 1: model.context: 65536 tokens x model.vocab 16777216 are more than 1073741824 scores, use less"},
		{"microbatch of large images", "model: {image: 1024, patch: 8}\ntrain: {batch: 512, microbatch: 512}",
			"line 2: train.microbatch: 512 images are more than"},
		{"min_lr of a constant", "train: {min_lr: 1e-4, schedule: constant}",
			"train.min_lr: has no meaning with schedule constant"},
		{"key of a custom model", "model:\n  type: custom\n  dim: 3",
			"line 3: model.dim: has no meaning with model.type custom, leave it out"},
		{"key of custom data", "data: {samples: 5, source: custom}",
			"line 1: data.samples: has no meaning with data.source custom, leave it out"},
		{"samples of files", "data: {source: mnist, samples: 5}",
			"line 1: data.samples: has no meaning with data.source mnist, leave it out"},
		{"path with a line break", `data: {source: mnist, path: "a\nb"}`, "data.path: in double quotes"},
		{"long path", "data: {source: mnist, path: " + strings.Repeat("a", maxPath+1) + "}", "data.path: "},
		{"width", "data: {source: tokens, width: 24}", "data.width: \"24\" is not allowed here, use `8`, `16`, `32`"},
		{"key of the vit in a gpt", "model: {type: gpt, patch: 7}\ndata: {source: text}",
			"line 1: model.patch: has no meaning with model.type gpt, leave it out"},
		{"context", "model: {type: gpt, context: 0}\ndata: {source: text}",
			`line 1: model.context: "0" is not allowed here, use a whole number from 1 to 65536`},
		{"microbatch of many scores",
			"model: {type: gpt, vocab: 50257, context: 1024}\ndata: {source: tokens}\ntrain: {microbatch: 21}",
			"line 3: train.microbatch: 21 samples of model.context x model.vocab scores are more than"},
		{"unknown model", "model: {type: rnn}", "model.type: \"rnn\" is not allowed here, use `vit`, `gpt`, `custom`"},
		{"anchor", "model: &a {dim: 3}", "line 1: model: anchors and aliases (& and *) are not allowed"},
		{"alias", "name: &a b\nmesh: {wrap: *a}", "line 1: name: anchors"},
		{"alias bomb", "a: &a [x,x]\nb: &b [*a,*a]\nc: [*b,*b]",
			`line 1: this is not a run file: it has the keys "a", "b", "c" instead of name, model, lora, data`},
		{"tag", "name: !!str x", "line 1: name: tags (!) are not allowed"},
		{"two documents", "name: a\n---\nname: b", "line 2: a second document begins, only one is allowed"},
		{"broken second document", "name: a\n---\n[",
			"line 3: check the indentation, quotes, brackets and colons (did not find expected node content)"},
		{"syntax", "name: a\n  b: c",
			"line 2: check the indentation, quotes, brackets and colons (mapping values are not allowed in this context)"},
		{"wrong indentation", "name: a\ntrain:\n  steps: 3\n lr: 3\nmesh: {}\n",
			"line 4: check the indentation, quotes, brackets and colons"},
		{"open quote", "name: a\ntrain: {schedule: 'constant}\nmesh: {}\n", "line 2: check the indentation, quotes"},
		{"quote inside", "# c\nname: 'it's'\nmesh: {}\n", "line 2: check the indentation, quotes"},
		{"open bracket", "name: a\ntrain: {steps: 3\nmesh: {}\n", "check the indentation, quotes, brackets"},
		{"no space after a colon", "name:a\ntrain:{steps: 3}", "line 2: check the indentation, quotes, brackets and colons"},
		{"tab", "model:\n\tdim: 3", "line 2: tabs are not allowed, indent with spaces"},
		{"tab among spaces", "model:\n  dim: 3\n \theads: 1", "line 3: tabs are not allowed, indent with spaces"},
		{"comment of another language", "// a\nname: a\n", "line 1: a comment begins with #"},
		{"Markdown fence", "```yaml\nname: a\n```\n", "line 1: a Markdown fence"},
		{"end of a Markdown fence", "name: a\n```\n", "line 2: a Markdown fence"},
		{"backslash that is no escape", "data:\n  path: \"C:\\data\\x.txt\"",
			`line 2: in double quotes a \ begins a special character, use single quotes`},
		{"backslashes that are escapes", "data:\n  path: \"C:\\temp\\new.txt\"",
			`line 2: data.path: in double quotes a \ begins a special character, use single quotes`},
		{"backslash that is a rare escape", `data: {path: "D:\Literature"}`, "use single quotes"},
		{"comma for thousands", "train: {steps: 1,000, batch: 4}", "line 1: a comma ends a value: write 1000 for 1,000"},
		{"comma for thousands, on a line of its own", "train:\n  steps: 1,000",
			`line 2: train.steps: "1,000" is not allowed here, use a whole number from 1 to 1000000000, with digits only`},
		{"decimal comma", "train:\n  lr: 0,002",
			`line 2: train.lr: "0,002" is not allowed here, use a number from 1e-12 to 100, with a decimal point`},
		{"thousand as k", "train: {steps: 1k}", "with digits only"},
		{"thousand with a point", "train: {steps: 1.000}", "with digits only"},
		{"notebook", `{"cells": [], "metadata": {}, "nbformat": 4}`,
			`line 1: this is not a run file: it has the keys "cells", "metadata", "nbformat" instead of name, model`},
		{"text to train on", "First Citizen:\nBefore we proceed, hear me speak.\n\nAll:\nSpeak.\n",
			"this is not a run file: it has none of name, model, lora, data"},
		{"packed file", "\x1f\x8b\x08\x00abc", "this is not a run file: it isn't text"},
		{"zero byte", "\x00", "it isn't text"},
		{"bad UTF-8", "name: a\n# Gr\xf6\xdfe\n", "line 2: this isn't UTF-8, save the file in that encoding"},
		{"deep", "name: " + strings.Repeat("[", 100000), "exceeded max depth"},
		{"too long", strings.Repeat("#", MaxBytes+1),
			"a run file may be at most 1 MiB; use data.path or Config.Files for training files"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := Parse([]byte(c.text))
			switch {
			case err == nil:
				t.Errorf("accepted as %+v", r)
			case !strings.Contains(err.Error(), c.want):
				t.Errorf("error is\n%v\nwant it to have\n%s", err, c.want)
			case strings.ContainsAny(err.Error(), "\n\r") || len(err.Error()) > 300:
				t.Errorf("error is not one short line: %q", err)
			}
		})
	}
}

// Quoted values and the spellings of other languages are accepted.
func TestSpellings(t *testing.T) {
	want, err := Parse([]byte("name: '12'\ntrain: {steps: 1000, lr: 1e-3, schedule: constant}\n" +
		"mesh: {reshard: false}\nprecision: {exact: true}"))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		`{name: 12, train: {steps: "1000", lr: " 1e-3", schedule: "constant "}, ` +
			`mesh: {reshard: "false"}, precision: {exact: "true"}}`,
		`{name: 12, train: {steps: 1_000, lr: 1E-3, schedule: Constant}, mesh: {reshard: False}, precision: {exact: TRUE}}`,
		"\ufeffname: 12\r\ntrain: {steps: '+1000', lr: .001, schedule: 'CONSTANT'}\r\nmesh: {reshard: FALSE}\r\n",
		"name\u00a0:\u00a012\ntrain:\n\u00a0\u00a0steps: 1000\n\u00a0 lr:\u30001e-3\n \u00a0schedule: constant\n" +
			"mesh: {reshard:\u00a0false}", // copied from a web page
	} {
		if got, err := Parse([]byte(text)); err != nil || got != want {
			t.Errorf("%s\nis %+v, %v\nwant %+v", text, got, err, want)
		}
	}
}

// Missing keys get values that agree with the keys in the file.
func TestOpenKeysFit(t *testing.T) {
	for open, whole := range map[string]string{
		"train: {steps: 10, batch: 4}":          "train: {steps: 10, batch: 4, microbatch: 4, warmup: 10}",
		"train: {microbatch: 100, warmup: 500}": "train: {microbatch: 100, batch: 100, warmup: 500, steps: 500}",
		"train: {min_lr: 0.01}":                 "train: {min_lr: 0.01, lr: 0.01}",
		"model: {image: 32}":                    "model: {image: 32, patch: 8}",
		"model: {image: 29}":                    "model: {image: 29, patch: 1}",
		"model: {patch: 5}":                     "model: {patch: 5, image: 30}",
		"model: {patch: 1024}":                  "model: {patch: 1024, image: 1024}",
		"model: {dim: 90}":                      "model: {dim: 90, heads: 5}",
		"model: {heads: 6}":                     "model: {heads: 6, dim: 96}",
		"model: {heads: 1024}":                  "model: {heads: 1024, dim: 16384}",
		"precision: {compute: bf16}":            "precision: {compute: bf16, exact: false}",
		"data: {source: text}":                  "model: {type: gpt}\ndata: {source: text}",
		"data: {source: tokens}":                "model: {type: gpt}\ndata: {source: tokens}",
		"data: {width: 32}":                     "model: {type: gpt}\ndata: {source: tokens, width: 32}",
		"data: {path: a.txt}":                   "model: {type: gpt}\ndata: {source: text, path: a.txt}",
		"model: {type: gpt}":                    "model: {type: gpt}\ndata: {source: text}",
		"model: {context: 64}":                  "model: {type: gpt, context: 64}\ndata: {source: text}",
		"model: {vocab: 100}":                   "model: {type: gpt, vocab: 100}\ndata: {source: tokens}",
		"model: {type: custom}":                 "model: {type: custom}\ndata: {source: custom}",
		"data: {source: custom}":                "model: {type: custom}\ndata: {source: custom}",

		"model: {vocab: 50257, context: 20000}": "model: {type: gpt, vocab: 50257, context: 20000}\n" +
			"data: {source: text}\ntrain: {microbatch: 1}",
		"model: {type: gpt, heads: 5}\ndata: {eval: 0}": "model: {type: gpt, heads: 5, dim: 80}\n" +
			"data: {source: text, eval: 0}",
	} {
		got, err := Parse([]byte(open))
		want, bad := Parse([]byte(whole))
		if err != nil || bad != nil || got != want {
			t.Errorf("%s\nis %+v, %v\nwant %+v, %v", open, got, err, want, bad)
		}
	}
}

// All faults of a file are reported together, in line order.
func TestFaults(t *testing.T) {
	_, err := Parse([]byte(`name: a b
model: {type: gpt, patch: 7, context: x}
data:
  source: text
  samples: 5
train: {batch: 4, microbatch: 8}
nmae: c
`))
	want := []string{
		`line 1: name: "a b" is not allowed here, use 1 to 64 of the characters a-z, A-Z, 0-9, ` + "`.`, `-` and `_`",
		`line 2: model.context: "x" is not allowed here, use a whole number from 1 to 65536`,
		"line 2: model.patch: has no meaning with model.type gpt, leave it out",
		"line 5: data.samples: has no meaning with data.source text, leave it out",
		"line 6: train.microbatch: 8 is more than train.batch, 4",
		`line 7: unknown key "nmae", use name`,
	}
	if got := fmt.Sprint(err); got != strings.Join(want, "; ") {
		t.Errorf("error is\n%s\nwant\n%s", strings.ReplaceAll(got, "; ", "\n"), strings.Join(want, "\n"))
	}
}

// A program's overrides take precedence over the file.
func TestDraft(t *testing.T) {
	const train = "train: {steps: 50, warmup: 40, batch: 32, microbatch: 16}"
	const file = "model: {type: vit, dim: 32}\ndata: {source: mnist, eval: 5, path: a}\n" + train
	for _, c := range []struct {
		set  string // keys and values
		want string // a whole run file, or the error
	}{
		{"train.steps=10 train.batch=4", "model: {dim: 32}\ndata: {source: mnist, eval: 5, path: a}\n" +
			"train: {steps: 10, warmup: 10, batch: 4, microbatch: 4}"},
		{"data.source=mnist data.path=b", "model: {dim: 32}\ndata: {source: mnist, eval: 5, path: b}\n" + train},
		{"data.source=digits", "model: {dim: 32}\n" + train},
		{"data.source=text model.type=gpt", "model: {type: gpt}\ndata: {source: text}\n" + train},
		{"data.source=text", "data.source: text is for model.type gpt, not vit"},
		{"train.steps=0", `train.steps: "0" is not allowed here, use a whole number from 1 to 1000000000`},
		{"data.source=imagenet", "data.source: \"imagenet\" is not allowed here, use `digits`"},
	} {
		d := Read([]byte(file))
		for _, one := range strings.Fields(c.set) {
			key, value, _ := strings.Cut(one, "=")
			d.Set(key, value)
		}
		got, err := d.Run()
		want, bad := Parse([]byte(c.want))
		if bad == nil && (err != nil || got != want) ||
			bad != nil && (err == nil || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%s: %+v, %v\nwant %s", c.set, got, err, c.want)
		}
	}
	d := Read([]byte("model: {dim: 32}")) // this dim belongs to a vit, whichever key is set first
	d.Set("data.source", "text")
	d.Set("model.type", "gpt")
	if got, err := d.Run(); err != nil || got.Model.Dim != 64 {
		t.Errorf("a gpt in place of a vit is %+v, %v, want the default one", got.Model, err)
	}
	r := Default()
	r.Name, r.Train.Steps = "a", 7
	r.Train.Warmup = 3
	if got, err := DraftOf(&r).Run(); err != nil || got != r {
		t.Errorf("a draft of %+v is %+v, %v", r, got, err)
	}
}

// Faults in a Run that a program has changed have no line number.
func TestValidate(t *testing.T) {
	for _, c := range []struct {
		change func(*Run)
		want   string
	}{
		{func(r *Run) { r.Train.Steps = 0 }, `train.steps: "0" is not allowed here, use a whole number from 1 to 1000000000`},
		{func(r *Run) { r.Train.LR = math.NaN() }, `train.lr: "NaN" is not allowed here, use a number from 1e-12 to 100`},
		{func(r *Run) { r.Train.Clip = math.Inf(1) }, `train.clip: "+Inf" is not allowed here, use a number from 0 to 1e+09`},
		{func(r *Run) { r.Mesh.Strategy = "x" },
			"mesh.strategy: \"x\" is not allowed here, use `fsdp`, `zero2`, `zero1`, `ddp`, `pipeline`, `central`"},
		{func(r *Run) { r.Model.Patch = 0 }, `model.patch: "0" is not allowed here, use a whole number from 1 to 1024`},
		{func(r *Run) { r.Train.Batch = 4 }, "train.microbatch: 8 is more than train.batch, 4"},
	} {
		r := Default()
		c.change(&r)
		if err := r.Validate(); err == nil || err.Error() != c.want {
			t.Errorf("error is %v, want %s", err, c.want)
		}
	}
}

func TestCanonical(t *testing.T) {
	a, err := Parse([]byte("train: {lr: 0.0020, steps: 450}\nmodel: {dim: 64}"))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(a.Canonical(), Default().Canonical()) {
		t.Error("equal runs have different canonical forms")
	}
	// Every key affects the canonical form.
	r := Default()
	for i := range fields(&r) {
		r, f := runUsing(i)
		if f.local {
			continue
		}
		was := string(r.Canonical())
		switch p := f.value.(type) {
		case *string:
			*p += "x"
		case *int:
			*p++
		case *uint64:
			*p++
		case *float64:
			*p += 0.5
		case *bool:
			*p = !*p
		}
		if same := string(r.Canonical()) == was; same != f.remark {
			t.Errorf("%s changes the canonical form: %v", f.key, !same)
		}
	}
	was := string(Default().Canonical())
	if want := "shoal run file 1\nname=digits\nmodel.type=vit\nmodel.image=28\n"; !strings.HasPrefix(was, want) {
		t.Errorf("canonical form begins %q, want %q", was[:len(want)], want)
	}
}

// Adding a key must not change the run ids of files that don't use it.
func TestCanonicalStays(t *testing.T) {
	const want = "90a853ca51baaa21aadf038ac5cac4abed297ca05805fca482cb0eed83353f0f"
	if got := fmt.Sprintf("%x", sha256.Sum256(Default().Canonical())); got != want {
		t.Errorf("the default run's canonical form has the hash %s, want %s", got, want)
	}
}

// runUsing returns a run to which field i applies, and that field.
func runUsing(i int) (*Run, *field) {
	for _, c := range [][3]string{{"digits", "vit"}, {"tokens", "gpt"}, {"mnist", "vit"}, {"chat", "llama", "llama3"},
		{"chat", "gemma3", "yarn"}, {"chat", "phi3", "longrope"}, {"chat", "smollm3"}, {"chat", "granite"}} {
		r, source, kind := Default(), c[0], c[1]
		r.SetSource(source)
		if r.SetModel(kind); r.Model.Llama() {
			r.SetIslands(2)
			r.Model.RopeScaling, r.LoRA.Rank = c[2], 8
		}
		if f := &fields(&r)[i]; !f.off {
			return &r, f
		}
	}
	panic("a key that never has a meaning")
}

// data.path survives Marshal and Parse, but is not part of the canonical form.
func TestPath(t *testing.T) {
	got, err := Parse([]byte("data: {source: mnist, path: 'a b/c'}"))
	if err != nil || got.Data != (Data{Source: "mnist", Path: "a b/c", Eval: 2000}) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if again, err := Parse(Marshal(got)); err != nil || again != got {
		t.Errorf("Marshal and Parse give %+v, %v\nwant %+v", again, err, got)
	}
	// An unquoted path is taken literally.
	for _, path := range []string{"123", "2026-01-01", "0x1F", "true", "007.txt", "~/a"} {
		if r, err := Parse([]byte("data: {source: text, path: " + path + "}")); err != nil || r.Data.Path != path {
			t.Errorf("path %s is %q, %v", path, r.Data.Path, err)
		}
	}
	with := got.Canonical()
	if got.Data.Path = ""; !bytes.Equal(with, got.Canonical()) {
		t.Error("the path changes the canonical form")
	}
}

// Result covers every section except mesh, wire and checkpoint.
func TestResult(t *testing.T) {
	r := Default()
	for _, f := range fields(&r) {
		section, _, _ := strings.Cut(f.key, ".")
		want := !f.off && !f.local && !f.remark && section != "mesh" && section != "wire" && section != "checkpoint"
		if got := slices.Contains(r.Result(), f.key+"="+f.text()); got != (want && !f.implicit) {
			t.Errorf("%s is part of the result: %v, want %v", f.key, got, want)
		}
	}
}

func TestSetSource(t *testing.T) {
	r := Default()
	r.Data.Eval = 7
	if r.SetSource("digits"); r.Data.Eval != 7 {
		t.Error("setting the same source again resets the section")
	}
	if r.SetSource("tokens"); r.Data != (Data{Source: "tokens", Eval: 2000, Width: 16}) {
		t.Errorf("tokens begin as %+v", r.Data)
	}
	if r.SetSource("digits"); r.Data != Default().Data {
		t.Errorf("digits begin as %+v", r.Data)
	}
}

func TestParseGPT(t *testing.T) {
	got, err := Parse([]byte("model: {type: gpt, context: 64, dim: 128, heads: 2}\ndata: {source: text}"))
	want := Default()
	want.Model = Model{Type: "gpt", Dim: 128, Depth: 12, Heads: 2, Vocab: 256, Context: 64}
	want.SetSource("text")
	if err != nil || got != want {
		t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
	}
	if again, err := Parse(Marshal(got)); err != nil || again != got {
		t.Errorf("Marshal and Parse give %+v, %v\nwant %+v", again, err, got)
	}
}

func TestSetModel(t *testing.T) {
	r := Default()
	r.Model.Dim = 7
	if r.SetModel("vit"); r.Model.Dim != 7 {
		t.Error("setting the same type again resets the section")
	}
	if r.SetModel("gpt"); r.Model != (Model{Type: "gpt", Dim: 64, Depth: 12, Heads: 4, Vocab: 256, Context: 128}) {
		t.Errorf("a gpt begins as %+v", r.Model)
	}
	if r.SetModel("vit"); r.Model != Default().Model {
		t.Errorf("a vit begins as %+v", r.Model)
	}
}

func TestMarshalQuotesNames(t *testing.T) {
	names := []string{"12", "true", "null", "1e3", "on", "-", ".nan", "a", "2026-01-01", "0x1", "---", "-a", "..."}
	for _, name := range names {
		r := Default()
		r.Name = name
		if got, err := Parse(Marshal(r)); err != nil || got != r {
			t.Errorf("name %q comes back as %q, %v", name, got.Name, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Marshal(Default()))
	f.Add([]byte("model: {type: custom}\ndata: {source: custom}"))
	f.Add([]byte("train: {lr: 1e-3, schedule: constant}\nmesh: {strategy: ddp, reshard: false}"))
	f.Add([]byte("data: {source: mnist, path: a, eval: 0}"))
	f.Add([]byte("model: {type: gpt, vocab: 300}\ndata: {source: text}"))
	f.Add([]byte("a: &a [*a, *a]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := Parse(text)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\n\r") {
				t.Fatalf("error is not one line: %q", err)
			}
			return
		}
		if err := r.Validate(); err != nil {
			t.Fatalf("Parse accepts what Validate refuses: %v", err)
		}
		again, err := Parse(Marshal(r))
		if err != nil || again != r {
			t.Fatalf("%+v comes back as %+v, %v", r, again, err)
		}
		if !bytes.Equal(r.Canonical(), again.Canonical()) {
			t.Fatal("equal runs have different canonical forms")
		}
	})
}

// The allowed numbers of classes and channels depend on the data source.
func TestClassesAndChannels(t *testing.T) {
	for text, want := range map[string]string{
		"{model: {classes: 2}, data: {source: mnist}}":               "",
		"{model: {classes: 2, channels: 3}, data: {source: images}}": "",
		"{model: {classes: 1000}, data: {source: images}}":           "",
		"{model: {channels: 3}, data: {source: mnist}}":              "model.channels: 3 is not allowed here, digits have 1",
		"{model: {classes: 2}, data: {source: digits}}":              "model.classes: 2 is not allowed here, digits have 10",
		"{data: {source: texts, path: [a.txt, \"b c.txt\", ~/d]}}":   "",
		"{data: {source: texts, path: [a.txt, [b.txt]]}}":            "data.path: \"a list\" is not allowed here",

		"{model: {channels: 2}, data: {source: images}}": "model.channels: 2 is not allowed here, " +
			"use 1 for grey or 3 for colour",
		"{model: {vocab: 100}, data: {source: jsonl, path: a.jsonl}}": "model.vocab: 100 is not allowed here, " +
			"text has 256 different bytes",
	} {
		r, err := Parse([]byte(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
			continue
		}
		if err != nil {
			continue
		}
		again, err := Parse(Marshal(r))
		if err != nil || again != r {
			t.Errorf("%s: reads back as %+v, %v", text, again, err)
		}
		if paths := r.Data.Paths(); r.Data.Source == "texts" && !slices.Equal(paths, []string{"a.txt", "b c.txt", "~/d"}) {
			t.Errorf("%s: the paths are %q", text, paths)
		}
	}
}

// Whatever about and by say, it comes back from a written file, and the run stays the same.
func TestRemarks(t *testing.T) {
	for _, words := range []string{"<b>x</b> & y: # \"z\"", "true", "0", "- [a]", " 'é' ", strings.Repeat("ab ", 20)} {
		r := Default()
		r.About, r.By = words+words+words, words
		back, err := Parse(Marshal(r))
		if err != nil || back != r || !bytes.Equal(r.Canonical(), Default().Canonical()) {
			t.Errorf("%q comes back as %q and %q, %v", words, back.About, back.By, err)
		}
	}
	for _, text := range []string{`about: "a\e[2J"`, `by: "a\nb"`, "by: " + strings.Repeat("a", 61)} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), "one line of at most") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
