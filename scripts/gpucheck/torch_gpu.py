"""The PyTorch side of scripts/gpucheck. It runs on a GPU, or on the CPU for a rehearsal.

The arguments are the device and the precision of matrix products: "float32", or a string that starts with "bf16".
It answers the requests listed in side.py, and also:

    {"ask": "about"}        {"python": ..., "torch": ..., "cuda": ..., "device": ...}
"""

import platform
import sys

import torch

import side


class Side(side.Side):
    def __init__(self, device, dtype):
        super().__init__()
        self.device, self.bf16 = device, dtype.startswith("bf16")
        torch.set_default_device(device)
        torch.set_float32_matmul_precision("highest")  # no tf32

    def about(self, _):
        device = torch.cuda.get_device_name() if self.device == "cuda" else "CPU"
        return {"python": platform.python_version(), "torch": torch.__version__,
                "cuda": torch.version.cuda or "", "device": device}

    def op(self, r):
        torch.set_default_dtype(torch.bfloat16 if self.bf16 else torch.float32)
        try:
            return super().op(r)
        finally:
            torch.set_default_dtype(torch.float32)

    def forward_pass(self):
        return torch.autocast(self.device, torch.bfloat16, enabled=self.bf16)

    def time(self, call, count):
        if self.device != "cuda":
            return super().time(call, count)
        start, end = (torch.cuda.Event(enable_timing=True) for _ in range(2))
        start.record()
        for _ in range(count):
            call()
        end.record()
        end.synchronize()
        return start.elapsed_time(end) / 1e3


side.serve(Side(*sys.argv[1:]), "about")
