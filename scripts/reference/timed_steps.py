"""The PyTorch side of `measure models`: times training steps of a model folder in transformers.

It reads one request as a line of JSON, and answers with one.
"""

import json
import sys
import time

import peft
import torch
import transformers

IGNORED = -1
Batch = list[dict[str, list[int]]]


def peak_memory() -> int:
    with open("/proc/self/status") as status:
        return next(1024 * int(line.split()[1]) for line in status if line.startswith("VmHWM:"))


def padded(batch: Batch, key: str, value: int) -> torch.Tensor:
    rows = [torch.tensor(sample[key]) for sample in batch]
    return torch.nn.utils.rnn.pad_sequence(rows, batch_first=True, padding_value=value)


def measure(folder: str, rank: int, batches: list[Batch]) -> dict[str, object]:
    """Trains LoRA adapters, or all parameters if rank is 0."""
    transformers.logging.disable_progress_bar()
    model = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    if rank:
        model = peft.get_peft_model(model, peft.LoraConfig(r=rank, lora_alpha=2 * rank, target_modules="all-linear"))
    trained = [p for p in model.parameters() if p.requires_grad]
    model.eval()  # turns off dropout, which Shoal doesn't compute either
    optimizer = torch.optim.AdamW(trained, lr=1e-5, fused=True)
    clocks = []
    for batch in batches:
        # Padding comes last, so the causal mask already hides it.
        ids, labels = padded(batch, "Tokens", 0), padded(batch, "Labels", IGNORED)
        model(input_ids=ids, labels=ids, shift_labels=labels, ignore_index=IGNORED, use_cache=False).loss.backward()
        torch.nn.utils.clip_grad_norm_(trained, 1.0)
        optimizer.step()
        optimizer.zero_grad()
        clocks.append({"wall": time.perf_counter(), "cpu": time.process_time()})
    return {
        "software": f"PyTorch {torch.__version__} with transformers {transformers.__version__}"
        f" and peft {peft.__version__}",
        "parameters": sum(p.numel() for p in trained),
        "clocks": clocks,
        "memory": peak_memory(),
    }


if __name__ == "__main__":
    print(json.dumps(measure(**json.loads(sys.stdin.readline()))))
