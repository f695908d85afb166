"""Quantizes tensors with bitsandbytes, and prints hashes of the parts as JSON: nf4_digests.py FILE PART-OF-NAME."""

import hashlib
import json
import sys

import torch
from bitsandbytes import functional
from safetensors.torch import load_file


def digest(weight: torch.Tensor) -> dict[str, str]:
    codes, state = functional.quantize_4bit(weight.float(), blocksize=64, quant_type="nf4", compress_statistics=True)
    parts = {
        "Codes": codes,
        "ScaleCodes": state.absmax,
        "GroupScales": state.state2.absmax,
        "Offset": state.offset,
        "Values": functional.dequantize_4bit(codes, state),
    }
    return {name: hashlib.sha256(part.numpy().tobytes()).hexdigest()[:8] for name, part in parts.items()}


if __name__ == "__main__":
    print(json.dumps({name: digest(t) for name, t in load_file(sys.argv[1]).items() if sys.argv[2] in name}))
