"""Fine-tunes a model on chats in PyTorch, and prints its losses as JSON.

    finetune.py JOB.json

The tests that call it write the job: the folders, the hyperparameters, and the tokens of each batch.
"""

import json
import math
import sys
from pathlib import Path
from typing import Any

import peft
import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

Sample = dict[str, list[int]]


def tokenize(folder: str, chats: str) -> list[Sample]:
    """Returns each chat as transformers encodes it, with labels for the last answer and its end token."""
    tokenizer = AutoTokenizer.from_pretrained(folder)
    samples = []
    for line in Path(chats).read_text().splitlines():
        messages = json.loads(line)["messages"]
        prompt = tokenizer.apply_chat_template(messages[:-1], add_generation_prompt=True, return_dict=False)
        ids = tokenizer.apply_chat_template(messages, return_dict=False)
        ids = ids[: ids.index(tokenizer.eos_token_id, len(prompt)) + 1]
        samples.append({"Tokens": ids[:-1], "Labels": [-1] * (len(prompt) - 1) + ids[len(prompt) :]})
    return samples


def loss_of(model: torch.nn.Module, batch: list[Sample]) -> torch.Tensor:
    """Returns the mean loss per label. Attention is causal, so padding on the right needs no mask."""
    pad = torch.nn.utils.rnn.pad_sequence
    tokens = pad([torch.tensor(s["Tokens"]) for s in batch], batch_first=True)
    labels = pad([torch.tensor(s["Labels"]) for s in batch], batch_first=True, padding_value=-1)
    logits = model(input_ids=tokens, use_cache=False).logits
    return torch.nn.functional.cross_entropy(logits.flatten(0, 1), labels.flatten(), ignore_index=-1)


def evaluate(model: torch.nn.Module, batch: list[Sample]) -> float:
    """Takes one sample at a time, because the logits of all may not fit in memory."""
    counts = [sum(label >= 0 for label in sample["Labels"]) for sample in batch]
    with torch.no_grad():
        return sum(n * float(loss_of(model, [sample])) for n, sample in zip(counts, batch, strict=True)) / sum(counts)


def learning_rate(settings: dict[str, Any], step: int) -> float:
    """Returns the rate of a step, counted from 0: a linear warmup, then a cosine."""
    peak, warmup = float(settings["LR"]), int(settings["Warmup"])
    if step < warmup:
        return peak * (step + 1) / warmup
    return peak * (1 + math.cos(math.pi * (step - warmup) / (settings["Steps"] - warmup))) / 2


def train(model: torch.nn.Module, settings: dict[str, Any], batches: list[list[Sample]]) -> list[float]:
    betas = settings["Beta1"], settings["Beta2"]
    trained = [p for p in model.parameters() if p.requires_grad]
    optimizer = torch.optim.AdamW(trained, betas=betas, eps=settings["Eps"], weight_decay=0)
    losses = []
    for step, batch in enumerate(batches):
        optimizer.param_groups[0]["lr"] = learning_rate(settings, step)
        loss = loss_of(model, batch)
        loss.backward()
        torch.nn.utils.clip_grad_norm_(trained, settings["Clip"])
        optimizer.step()
        optimizer.zero_grad()
        losses.append(loss.item())
    return losses


def load(folder: str) -> torch.nn.Module:
    model: torch.nn.Module = AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    return model


def main() -> None:
    job = json.loads(Path(sys.argv[1]).read_text())
    own = tokenize(job["Parent"], job["Chats"])
    for batch in [*job["Batches"], job["HeldOut"]]:
        for sample in batch:
            if sample not in own:
                sys.exit(f"transformers encodes no chat as {sample}")
    model = load(job["Parent"])
    before, lora = evaluate(model, job["HeldOut"]), job["LoRA"]
    if lora["Rank"]:
        torch.manual_seed(1)
        config = peft.LoraConfig(r=lora["Rank"], lora_alpha=lora["Alpha"], target_modules=lora["Targets"])
        model = peft.get_peft_model(model, config)
    losses = train(model, job["Train"], job["Batches"])
    held_out = evaluate(model, job["HeldOut"])
    model = peft.PeftModel.from_pretrained(load(job["Parent"]), job["Tuned"]) if lora["Rank"] else load(job["Tuned"])
    exported = evaluate(model, job["HeldOut"])
    print(json.dumps({"Losses": losses, "Before": before, "HeldOut": held_out, "Exported": exported}))


if __name__ == "__main__":
    main()
