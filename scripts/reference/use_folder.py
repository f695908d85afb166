"""Uses a folder that Shoal wrote as a user of transformers would: use_folder.py FOLDER KIND:DATA ...

For each pair it prints a line of JSON with all warnings and the mean loss. KIND is chat, text or images. For chats it
adds the greedy answer to the first one, and whether generation stopped by itself. FOLDER may be BASE+ADAPTER.
"""

import json
import logging.handlers
import sys
import warnings
from pathlib import Path
from typing import Any

import torch
import transformers
from peft import PeftModel
from PIL import Image
from transformers import AutoImageProcessor, AutoModelForCausalLM, AutoModelForImageClassification, AutoTokenizer

Result = dict[str, Any]
MAX_ANSWER = 100


def on_chats(model: transformers.PreTrainedModel, folder: str, path: Path) -> Result:
    tokenizer = AutoTokenizer.from_pretrained(folder)
    chats = [json.loads(line)["messages"] for line in path.read_text().splitlines()]
    prompts = [tokenizer.apply_chat_template(c[:-1], add_generation_prompt=True, return_tensors="pt") for c in chats]
    losses = []
    for chat, prompt in zip(chats, prompts, strict=True):
        start = prompt["input_ids"].shape[1]
        whole = tokenizer.apply_chat_template(chat)["input_ids"]
        losses.append(token_losses(model, whole[: whole.index(tokenizer.eos_token_id, start) + 1])[start - 1 :])
    output = model.generate(**prompts[0], max_new_tokens=MAX_ANSWER, do_sample=False)
    answer = output[0, prompts[0]["input_ids"].shape[1] :]
    return {
        "loss": torch.cat(losses).mean().item(),
        "answer": tokenizer.decode(answer[:-1]),
        "stopped": len(answer) < MAX_ANSWER,
    }


def on_text(model: transformers.PreTrainedModel, folder: str, path: Path) -> Result:
    """The text must fit in one sample."""
    ids = AutoTokenizer.from_pretrained(folder)(path.read_bytes().decode())["input_ids"]
    return {"loss": token_losses(model, ids).mean().item()}


def token_losses(model: transformers.PreTrainedModel, ids: list[int]) -> torch.Tensor:
    inputs = torch.tensor([ids[:-1]])
    logits = model(inputs, attention_mask=torch.ones_like(inputs)).logits[0]
    return torch.nn.functional.cross_entropy(logits, torch.tensor(ids[1:]), reduction="none")


def on_images(model: transformers.PreTrainedModel, folder: str, path: Path) -> Result:
    files = sorted(path.glob("*/*.png"))
    inputs = AutoImageProcessor.from_pretrained(folder)([Image.open(f) for f in files], return_tensors="pt")
    labels = torch.tensor([model.config.label2id[f.parent.name] for f in files])
    return {"loss": torch.nn.functional.cross_entropy(model(**inputs).logits, labels).item()}


def use(folder: str, data: str) -> Result:
    kind, path = data.split(":", 1)
    folder, _, adapter = folder.partition("+")
    auto = AutoModelForImageClassification if kind == "images" else AutoModelForCausalLM
    log = logging.handlers.BufferingHandler(1000)
    transformers.logging.add_handler(log)
    with warnings.catch_warnings(record=True) as caught, torch.no_grad():
        model, info = auto.from_pretrained(folder, output_loading_info=True, dtype=torch.float32 if adapter else None)
        if adapter:
            model = PeftModel.from_pretrained(model, adapter)
        result = {"chat": on_chats, "text": on_text, "images": on_images}[kind](model, folder, Path(path))
    complaints = [f"{name}: {keys}" for name, keys in info.items() if keys]
    complaints += [str(w.message) for w in caught] + [record.getMessage() for record in log.buffer]
    return result | {"dtype": str(model.dtype), "warnings": complaints}


if __name__ == "__main__":
    for pair in zip(sys.argv[1::2], sys.argv[2::2], strict=True):
        print(json.dumps(use(*pair)))
