package runfile

import (
	"maps"
	"slices"
	"strings"

	"shoal/internal/text"
)

// synonyms maps the setting names of other training tools to run file keys.
var synonyms = map[string]string{
	"learning_rate":               "train.lr",
	"max_lr":                      "train.lr",
	"base_lr":                     "train.lr",
	"max_iters":                   "train.steps",
	"iters":                       "train.steps",
	"iterations":                  "train.steps",
	"max_steps":                   "train.steps",
	"num_steps":                   "train.steps",
	"max_epochs":                  "train.epochs",
	"num_epochs":                  "train.epochs",
	"num_train_epochs":            "train.epochs",
	"batch_size":                  "train.batch",
	"global_batch_size":           "train.batch",
	"train_batch_size":            "train.batch",
	"micro_batch_size":            "train.microbatch",
	"per_device_train_batch_size": "train.microbatch",
	"warmup_steps":                "train.warmup",
	"warmup_iters":                "train.warmup",
	"wd":                          "train.weight_decay",
	"lr_scheduler":                "train.schedule",
	"lr_scheduler_type":           "train.schedule",
	"grad_clip":                   "train.clip",
	"gradient_clipping":           "train.clip",
	"max_grad_norm":               "train.clip",
	"random_seed":                 "train.seed",
	"layers":                      "model.depth",
	"n_layer":                     "model.depth",
	"num_layers":                  "model.depth",
	"num_hidden_layers":           "model.depth",
	"n_head":                      "model.heads",
	"num_heads":                   "model.heads",
	"num_attention_heads":         "model.heads",
	"width":                       "model.dim",
	"n_embd":                      "model.dim",
	"d_model":                     "model.dim",
	"hidden_size":                 "model.dim",
	"embed_dim":                   "model.dim",
	"block_size":                  "model.context",
	"seq_len":                     "model.context",
	"context_length":              "model.context",
	"max_seq_length":              "model.context",
	"vocab_size":                  "model.vocab",
	"num_classes":                 "model.classes",
	"image_size":                  "model.image",
	"patch_size":                  "model.patch",
	"num_key_value_heads":         "model.kv_heads",
	"intermediate_size":           "model.hidden",
	"max_position_embeddings":     "model.positions",
	"rms_norm_eps":                "model.norm_eps",
	"base_model":                  "model.from",
	"model_name_or_path":          "model.from",
	"init_from":                   "model.from",
	"eval_steps":                  "train.eval_every",
	"eval_interval":               "train.eval_every",
	"load_best_model_at_end":      "train.keep",
	"r":                           "lora.rank",
	"lora_r":                      "lora.rank",
	"lora_rank":                   "lora.rank",
	"lora_alpha":                  "lora.alpha",
	"target_modules":              "lora.targets",
	"lora_target_modules":         "lora.targets",
	"layers_to_transform":         "lora.layers",
	"lora_layers":                 "lora.layers",
	"load_in_4bit":                "lora.base",
	"dataset":                     "data.source",
	"data_dir":                    "data.path",
	"data_path":                   "data.path",
	"file":                        "data.path",
	"save_steps":                  "checkpoint.every",
	"save_every":                  "checkpoint.every",
	"save_interval":               "checkpoint.every",
}

// SuggestKey returns the key that a user probably meant. What they typed may be a misspelling or another tool's name
// for the setting. SuggestKey prefers keys in the given section, and returns "" if no key is close.
func SuggestKey(section, typed string) string {
	for _, wrong := range []int{0, 2} {
		for _, at := range []string{section + ".", ""} {
			keys := map[string]string{}
			for name, key := range synonyms {
				if strings.HasPrefix(key, at) && (wrong == 0 || len(name) > 1) { // any letter resembles any other
					keys[name] = key
				}
			}
			for _, f := range fields(new(Run)) {
				if strings.HasPrefix(f.key, at) && !f.remark {
					keys[f.key], keys[f.key[strings.Index(f.key, ".")+1:]] = f.key, f.key
				}
			}
			if name := text.Near(typed, slices.Sorted(maps.Keys(keys)), wrong); name != "" {
				return keys[name]
			}
		}
	}
	return ""
}
