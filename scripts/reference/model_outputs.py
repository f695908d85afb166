"""Writes a random sample and the logits that transformers computes for it: model_outputs.py FOLDER OUT ..."""

import sys
from pathlib import Path

import torch
from safetensors.torch import save_file
from transformers import AutoConfig, AutoModelForCausalLM, AutoModelForImageClassification, PreTrainedModel

Tensors = dict[str, torch.Tensor]


def load(folder: Path) -> PreTrainedModel:
    vision = AutoConfig.from_pretrained(folder).model_type == "vit"
    auto = AutoModelForImageClassification if vision else AutoModelForCausalLM
    return auto.from_pretrained(folder, dtype=torch.float32).eval()


def forward(model: PreTrainedModel, lengths: list[int]) -> Tensors:
    """Returns a random batch and its logits. Each text is computed alone, and the results are joined."""
    c = model.config
    if c.model_type == "vit":
        pixels = torch.rand(len(lengths), c.num_channels, c.image_size, c.image_size) * 2 - 1
        return {"pixels": pixels, "logits": model(pixels).logits}
    texts = [torch.randint(c.vocab_size, (n,), dtype=torch.int32) for n in lengths]
    return {
        "lengths": torch.tensor(lengths, dtype=torch.int32),
        "tokens": torch.cat(texts),
        "logits": torch.cat([model(text[None]).logits[0] for text in texts]),
    }


if __name__ == "__main__":
    torch.manual_seed(1)
    with torch.no_grad():
        for folder, out in zip(sys.argv[1::2], sys.argv[2::2], strict=True):
            save_file(forward(load(Path(folder)), [256]), out)
