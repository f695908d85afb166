"""Fine-tunes a model on chats in PyTorch, and prints its losses as JSON.

    finetune.py JOB.json

TestReferenceFineTune writes the job: the folders, the hyperparameters, and the tokens of each batch.
"""

import json
import math
import sys
from pathlib import Path
from typing import Any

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
    with torch.no_grad():
        return float(loss_of(model, batch))


def learning_rate(settings: dict[str, Any], step: int) -> float:
    """Returns the rate of a step, counted from 0: a linear warmup, then a cosine."""
    peak, warmup = float(settings["LR"]), int(settings["Warmup"])
    if step < warmup:
        return peak * (step + 1) / warmup
    return peak * (1 + math.cos(math.pi * (step - warmup) / (settings["Steps"] - warmup))) / 2


def train(model: torch.nn.Module, settings: dict[str, Any], batches: list[list[Sample]]) -> list[float]:
    betas = settings["Beta1"], settings["Beta2"]
    optimizer = torch.optim.AdamW(model.parameters(), betas=betas, eps=settings["Eps"], weight_decay=0)
    losses = []
    for step, batch in enumerate(batches):
        optimizer.param_groups[0]["lr"] = learning_rate(settings, step)
        loss = loss_of(model, batch)
        loss.backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), settings["Clip"])
        optimizer.step()
        optimizer.zero_grad()
        losses.append(loss.item())
    return losses


def main() -> None:
    job = json.loads(Path(sys.argv[1]).read_text())
    own = tokenize(job["Parent"], job["Chats"])
    for batch in [*job["Batches"], job["HeldOut"]]:
        for sample in batch:
            if sample not in own:
                sys.exit(f"transformers encodes no chat as {sample}")
    model = AutoModelForCausalLM.from_pretrained(job["Parent"], dtype=torch.float32)
    losses = train(model, job["Train"], job["Batches"])
    held_out = evaluate(model, job["HeldOut"])
    model = AutoModelForCausalLM.from_pretrained(job["Tuned"], dtype=torch.float32)
    print(json.dumps({"Losses": losses, "HeldOut": held_out, "Exported": evaluate(model, job["HeldOut"])}))


if __name__ == "__main__":
    main()
