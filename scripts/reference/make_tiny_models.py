"""Writes the tiny random models of testdata/hf with transformers: make_tiny_models.py ROOT.

ROOT/NAME is a model's folder. ROOT/gradients/NAME.safetensors holds a batch, its losses, and the gradient of their sum
under each parameter's name. The vocabulary fits the tokenizer that make_tiny_tokenizer.py writes.
"""

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

import torch
from model_outputs import Tensors, forward, load
from safetensors.torch import load_file, save_file
from transformers import AutoConfig, AutoModelForCausalLM, AutoModelForImageClassification, PreTrainedModel

Config = dict[str, Any]

TEXT: Config = {"vocab_size": 320, "bos_token_id": 1, "eos_token_id": 2}
BLOCKS: Config = {"hidden_size": 24, "num_hidden_layers": 2, "num_attention_heads": 4, "intermediate_size": 40}
# The epsilons are large, so that a model that ignores them fails the comparison.
LLAMA: Config = {
    **TEXT,
    **BLOCKS,
    "model_type": "llama",
    "num_key_value_heads": 2,
    "max_position_embeddings": 256,
    "rms_norm_eps": 1e-3,
    "tie_word_embeddings": True,
}
NARROW: Config = LLAMA | {"hidden_size": 8, "head_dim": 16, "num_hidden_layers": 1}
# Of a head's 8 frequencies, this keeps 2, interpolates 1 and divides 5.
LLAMA3: Config = {
    "factor": 8.0,
    "low_freq_factor": 1.0,
    "high_freq_factor": 4.0,
    "original_max_position_embeddings": 64,
}
# Of a head's 8 frequencies, this keeps 1, interpolates 2 and divides 5.
YARN: Config = {"factor": 4.0, "original_max_position_embeddings": 64, "beta_fast": 8.0}
# A padding token would get no gradient.
PHI: Config = LLAMA | {"model_type": "phi3", "pad_token_id": None}
LONGROPE: Config = {
    "factor": 32.0,
    "partial_rotary_factor": 0.75,
    "short_factor": [1.0, 1.1, 1.7],
    "long_factor": [1.5, 4.0, 9.0],
    "original_max_position_embeddings": 256,
}
# All windows are shorter than most samples.
GEMMA: Config = {
    "model_type": "gemma3_text",
    "pad_token_id": None,
    "num_hidden_layers": 3,
    "hidden_size": 16,
    "head_dim": 8,
    "query_pre_attn_scalar": 12,
    "sliding_window": 9,
    "layer_types": ["sliding_attention", "full_attention", "sliding_attention"],
    "rope_parameters": {
        "full_attention": {"rope_type": "linear", "factor": 8.0, "rope_theta": 1000000.0},
        "sliding_attention": {"rope_type": "default", "rope_theta": 100.0},
    },
}
GRANITE: Config = {
    "model_type": "granite",
    "embedding_multiplier": 12.0,
    "attention_multiplier": 0.125,
    "residual_multiplier": 0.22,
    "logits_scaling": 8.0,
}


def rope(kind: str, theta: float, **scaling: object) -> Config:
    return {"rope_parameters": {"rope_type": kind, "rope_theta": theta, **scaling}}


MODELS: dict[str, Config] = {
    "gpt2": TEXT | {"model_type": "gpt2", "n_embd": 16, "n_layer": 2, "n_head": 2, "n_positions": 256},
    "llama": LLAMA | rope("default", 100000.0),
    "llama3": NARROW | rope("llama3", 1000.0, **LLAMA3) | {"tie_word_embeddings": False},
    "llama-linear": NARROW | rope("linear", 10000.0, factor=3.0),
    "qwen2": LLAMA | rope("default", 1000.0) | {"model_type": "qwen2", "tie_word_embeddings": False},
    "qwen3": LLAMA | rope("default", 1000000.0) | {"model_type": "qwen3", "head_dim": 8},
    "qwen3-yarn": NARROW | rope("yarn", 1000.0, **YARN) | {"model_type": "qwen3"},
    "mistral": LLAMA | rope("default", 10000.0) | {"model_type": "mistral", "sliding_window": 11},
    "gemma3": LLAMA | GEMMA,
    "phi3": PHI | rope("default", 10000.0) | {"num_key_value_heads": 4, "sliding_window": 15},
    "phi4": PHI
    | rope("longrope", 10000.0, **LONGROPE)
    | {"hidden_size": 16, "num_attention_heads": 2, "num_key_value_heads": 1}
    | {"max_position_embeddings": 8192, "original_max_position_embeddings": 256},
    "smollm3": LLAMA
    | rope("default", 5000000.0)
    | {"model_type": "smollm3", "pad_token_id": None, "no_rope_layer_interval": 2},
    "granite": LLAMA | rope("default", 10000.0) | GRANITE,
    "vit": BLOCKS | {"model_type": "vit", "image_size": 12, "patch_size": 4, "num_labels": 10, "layer_norm_eps": 1e-3},
}
PREPROCESSOR = {
    "image_processor_type": "ViTImageProcessor",
    "do_normalize": True,
    "do_resize": True,
    "image_mean": [0.485, 0.456, 0.406],
    "image_std": [0.229, 0.224, 0.225],
    "size": {"height": 12, "width": 12},
}


def write_model(folder: Path, config: Config) -> None:
    vision = config["model_type"] == "vit"
    auto = AutoModelForImageClassification if vision else AutoModelForCausalLM
    model = auto.from_config(AutoConfig.for_model(**config))
    # Norms and biases start as ones and zeros, which would hide mistakes.
    for p in model.parameters():
        p.data += 0.2 * torch.randn_like(p)
    model.save_pretrained(folder)
    if vision:
        (folder / "preprocessor_config.json").write_text(json.dumps(PREPROCESSOR, indent=2) + "\n")


def backward(model: PreTrainedModel) -> Tensors:
    batch = forward(model, [5, 37, 37, 1, 20])
    logits = batch.pop("logits")
    labels = torch.randint(logits.shape[1], (len(logits),))
    labels[1::7] = -1
    losses = torch.nn.functional.cross_entropy(logits, labels, ignore_index=-1, reduction="none")
    losses.sum().backward()
    return batch | {"labels": labels.int(), "losses": losses.detach()} | gradients(model)


def gradients(model: PreTrainedModel) -> Tensors:
    """Saves the gradients in place of the parameters, because names in files can differ from those in memory."""
    for p in model.parameters():
        assert p.grad is not None
        p.data = p.grad
    with tempfile.TemporaryDirectory() as folder:
        model.save_pretrained(folder)
        saved = load_file(Path(folder) / "model.safetensors")
        return {name.removeprefix("transformer."): t.clone() for name, t in saved.items()}


def main(root: Path) -> None:
    (root / "gradients").mkdir(parents=True, exist_ok=True)
    for name, config in MODELS.items():
        torch.manual_seed(1)
        write_model(root / name, config)
        save_file(backward(load(root / name)), root / "gradients" / f"{name}.safetensors")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
