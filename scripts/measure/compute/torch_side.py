"""The PyTorch and NumPy side of `measure compute`. It answers the requests listed in side.py, and also:

    {"ask": "about"}        {"python": ..., "torch": ..., "numpy": ..., "libraries": [...]}
"""

import platform

import numpy as np
import torch
from threadpoolctl import threadpool_info

import ops
import side


def product(trans):
    """Returns NumPy's and PyTorch's variants of a product, each with its own matrices."""

    def make(shape):
        a, b, c = (x.numpy() for x in ops.operands(trans, shape))
        return {"numpy": lambda: np.matmul(a, b, out=c), **ops.product(trans)(shape)}

    return make


class Side(side.Side):
    ops = {**ops.OPS, **{f"MatMul {t}": product(t) for t in ("NN", "NT", "TN")}}

    def about(self, _):
        keys = ("internal_api", "version", "architecture", "threading_layer", "num_threads")
        return {
            "python": platform.python_version(), "torch": torch.__version__, "numpy": np.__version__,
            "threads": torch.get_num_threads(),
            "capability": torch.backends.cpu.get_cpu_capability(),
            "config": [line.strip(" -") for line in torch.__config__.show().splitlines()],
            "libraries": [{k: lib.get(k) for k in keys} for lib in threadpool_info()],
        }


side.serve(Side(), "about")
