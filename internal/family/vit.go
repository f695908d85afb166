package family

import (
	"cmp"
	"encoding/json"

	"shoal/internal/jsonobj"
	"shoal/model"
	"shoal/model/vit"
)

// ownViT is Shoal's own vision transformer.
func ownViT() record {
	return record{
		name: "vit", modelType: ownPrefix + "vit", title: "vision transformer", traits: Traits{Vision: true},
		private: true, formerType: "vit", // release 1 wrote no prefix
		build: func(m Shape) (model.Model, error) { return vit.New(vitConfig(m)) },
	}
}

// hfViT is the vision transformer of Hugging Face.
func hfViT() record {
	return record{
		name: "hf-vit", modelType: "vit", title: "vision transformer",
		traits: Traits{Vision: true, MLPKeys: true, Processor: true},
		read:   readViT, write: writeViT,
		build: func(m Shape) (model.Model, error) {
			return vit.NewHF(vit.HFConfig{Config: vitConfig(m), Hidden: m.Hidden, NormEps: m.NormEps})
		},
	}
}

func vitConfig(m Shape) vit.Config {
	return vit.Config{Image: m.Image, Patch: m.Patch, Channels: m.Channels, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		Classes: m.Classes}
}

func readViT(c *jsonobj.Object) Shape {
	jsonobj.Require(c, "hidden_act", "gelu")
	jsonobj.Require(c, "qkv_bias", true)
	return Shape{
		Image:    side(c, "image_size", 224),
		Patch:    side(c, "patch_size", 16),
		Channels: jsonobj.Positive(c, "num_channels", 3),
		Dim:      jsonobj.Positive(c, "hidden_size", 768),
		Depth:    jsonobj.Positive(c, "num_hidden_layers", 12),
		Heads:    jsonobj.Positive(c, "num_attention_heads", 12),
		Hidden:   jsonobj.Positive(c, "intermediate_size", 3072),
		NormEps:  jsonobj.Positive(c, "layer_norm_eps", 1e-12),
		Classes:  cmp.Or(len(ClassNames(c)), jsonobj.Get(c, "num_labels", 0), 2),
	}
}

// side reads the side length of a square, which may be written as one number or as a pair.
func side(c *jsonobj.Object, key string, fallback int) int {
	var pair []int
	if json.Unmarshal(c.Keys[key], &pair) != nil || len(pair) != 2 {
		return jsonobj.Positive(c, key, fallback)
	}
	if pair[0] != pair[1] {
		c.Fail("%s is %v, but only squares are supported: choose another model", key, pair)
	}
	return pair[0]
}

// ClassNames returns the names in id2label, by label.
func ClassNames(c *jsonobj.Object) (names []string) {
	byLabel := jsonobj.Get(c, "id2label", map[int]string{})
	for label := range len(byLabel) {
		name, ok := byLabel[label]
		if !ok {
			c.Fail("id2label has %d names, but none for label %d", len(byLabel), label)
		}
		names = append(names, name)
	}
	return names
}

func writeViT(m Shape) map[string]any {
	return map[string]any{
		"architectures":       []string{"ViTForImageClassification"},
		"image_size":          m.Image,
		"patch_size":          m.Patch,
		"num_channels":        m.Channels,
		"hidden_size":         m.Dim,
		"num_hidden_layers":   m.Depth,
		"num_attention_heads": m.Heads,
		"intermediate_size":   m.Hidden,
		"hidden_act":          "gelu",
		"layer_norm_eps":      Float(m.NormEps),
		"qkv_bias":            true,
	}
}
