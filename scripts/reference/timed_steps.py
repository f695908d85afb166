"""The PyTorch side of `measure models`: times full training steps of a model folder in transformers.

It reads one request as a line of JSON, and answers with one.
"""

import json
import sys
import time

import torch
import transformers


def peak_memory() -> int:
    with open("/proc/self/status") as status:
        return next(1024 * int(line.split()[1]) for line in status if line.startswith("VmHWM:"))


def measure(folder: str, batch: int, context: int, steps: int) -> dict[str, object]:
    transformers.logging.disable_progress_bar()
    model = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    model.eval()  # turns off dropout, which Shoal doesn't compute either
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5, fused=True)
    clocks = []
    for _ in range(steps):
        ids = torch.randint(model.config.vocab_size, (batch, context))
        model(input_ids=ids, labels=ids, use_cache=False).loss.backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        optimizer.zero_grad()
        clocks.append({"wall": time.perf_counter(), "cpu": time.process_time()})
    return {
        "software": f"PyTorch {torch.__version__} with transformers {transformers.__version__}",
        "parameters": sum(p.numel() for p in model.parameters()),
        "clocks": clocks,
        "memory": peak_memory(),
    }


if __name__ == "__main__":
    print(json.dumps(measure(**json.loads(sys.stdin.readline()))))
