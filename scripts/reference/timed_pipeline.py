"""The PyTorch side of the pipeline in `measure models`: one of two processes of torch.distributed.pipelining.

It reads one request as a line of JSON, and answers with one. Given two folders instead, it copies a model from the
first to the second and unties its head, because PyTorch's pipeline can't share a weight between stages.
"""

import json
import sys
import time

import torch
import torch.distributed as dist
import transformers
from timed_steps import IGNORED, Batch, padded, peak_memory
from torch.distributed.pipelining import PipelineStage, Schedule1F1B


def untie(folder: str, out: str) -> None:
    model = transformers.AutoModelForCausalLM.from_pretrained(folder)
    model.lm_head.weight = torch.nn.Parameter(model.lm_head.weight.detach().clone())
    model.config.tie_word_embeddings = False
    model.save_pretrained(out)
    transformers.AutoTokenizer.from_pretrained(folder).save_pretrained(out)


class Half(torch.nn.Module):
    """The embedding and the blocks before the cut, or the other blocks and the head."""

    def __init__(self, folder: str, first: bool, cut: int) -> None:
        super().__init__()
        model = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
        self.first, self.body, self.head = first, model.model, torch.nn.Identity() if first else model.lm_head
        if first:
            self.body.layers, self.body.norm = self.body.layers[:cut], torch.nn.Identity()
        else:
            self.body.layers, self.body.embed_tokens = self.body.layers[cut:], None

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        given = {"input_ids" if self.first else "inputs_embeds": x}
        out: torch.Tensor = self.head(self.body(**given, use_cache=False).last_hidden_state)
        return out


def loss(logits: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
    return torch.nn.functional.cross_entropy(logits.flatten(0, 1), labels.flatten(), ignore_index=IGNORED)


def measure(folder: str, meeting: str, process: int, cut: int, batches: list[Batch]) -> dict[str, object]:
    """Trains all parameters, with one sample in each microbatch."""
    dist.init_process_group("gloo", init_method=f"file://{meeting}", rank=process, world_size=2)
    half = Half(folder, process == 0, cut)
    trained = list(half.parameters())
    schedule = Schedule1F1B(PipelineStage(half, process, 2, torch.device("cpu")), len(batches[0]), loss_fn=loss)
    optimizer = torch.optim.AdamW(trained, lr=1e-5, fused=True)
    clocks = []
    for batch in batches:
        if half.first:
            schedule.step(padded(batch, "Tokens", 0))
        else:
            schedule.step(target=padded(batch, "Labels", IGNORED), return_outputs=False)
        squares = torch.nn.utils.get_total_norm([p.grad for p in trained]) ** 2
        dist.all_reduce(squares)
        torch.nn.utils.clip_grads_with_norm_(trained, 1.0, squares.sqrt())
        optimizer.step()
        optimizer.zero_grad()
        clocks.append({"wall": time.perf_counter(), "cpu": time.process_time()})
    dist.destroy_process_group()
    return {
        "software": f"PyTorch {torch.__version__} with transformers {transformers.__version__}",
        "parameters": sum(p.numel() for p in trained),
        "clocks": clocks,
        "memory": peak_memory(),
    }


if __name__ == "__main__":
    transformers.logging.disable_progress_bar()
    if len(sys.argv) > 1:
        untie(*sys.argv[1:])
    else:
        print(json.dumps(measure(**json.loads(sys.stdin.readline()))))
