"""Downloads the models that tests and benchmarks use: download.py FOLDER [large]."""

import sys
from pathlib import Path

from huggingface_hub import hf_hub_download

WEIGHTS = ["config.json", "model.safetensors"]
TEXT = ["tokenizer.json", "tokenizer_config.json", "generation_config.json"]

# Files are named one by one, because these repositories also hold the same weights in other formats.
MODELS = {
    "openai-community/gpt2": WEIGHTS + TEXT,
    "distilbert/distilgpt2": WEIGHTS + TEXT,
    "HuggingFaceTB/SmolLM2-135M": WEIGHTS + TEXT + ["special_tokens_map.json"],
    "HuggingFaceTB/SmolLM2-135M-Instruct": WEIGHTS + TEXT + ["special_tokens_map.json"],
    "google/vit-base-patch16-224": WEIGHTS + ["preprocessor_config.json"],
}
LARGE = {"HuggingFaceTB/SmolLM2-1.7B-Instruct": WEIGHTS + TEXT + ["special_tokens_map.json"]}


def main(root: Path, models: dict[str, list[str]]) -> None:
    for model, files in models.items():
        folder = root / model.split("/")[1]
        for name in files:
            if not (folder / name).exists():
                hf_hub_download(model, name, local_dir=folder)


if __name__ == "__main__":
    main(Path(sys.argv[1]), LARGE if sys.argv[2:] == ["large"] else MODELS)
