"""The PyTorch side of a match. It runs work on request.

Each line of standard input is a request as JSON, each line of standard output its answer:

    {"ask": "op", "op": "GELU", "shape": "262144"}            {"ways": [{"id": 0, "name": "eager"}]}
    {"ask": "step", "model": "vit", "config": {...}, ...}     the same, and "parameters" and "missing"
    {"ask": "turn", "id": 0, "milliseconds": 30}              {"seconds": 0.0021} per call

"ways" are PyTorch's variants of the same work. Scripts can add requests of their own. A failed request is answered
with {"error": "..."}. The process exits when its input ends.
"""

import contextlib
import copy
import json
import os
import sys
import timeit

import torch

import models
import ops


class Side:
    ops = ops.OPS

    def __init__(self):
        self.calls = []

    def forward_pass(self):
        """Returns the context manager in which a forward pass runs."""
        return contextlib.nullcontext()

    def time(self, call, count):
        """Returns the seconds that count calls take."""
        return timeit.timeit(call, number=count)

    def add(self, ways, **more):
        answer = []
        for name, call in ways.items():
            answer.append({"id": len(self.calls), "name": name})
            self.calls.append(call)
        return {"ways": answer, **more}

    def op(self, r):
        return self.add(self.ops[r["op"]](r["shape"]))

    def step(self, r):
        model, batch = models.MODELS[r["model"]](r["config"], r["batch"])
        parameters, ways, missing = sum(p.numel() for p in model.parameters()), {}, ""
        if r.get("way") != "compiled":
            ways["eager"] = self.step_of(copy.deepcopy(model), batch, r)
        if r.get("way") != "eager":
            compiled = self.step_of(model, batch, r, torch.compile)
            try:
                compiled()
                ways["compiled"] = compiled
            except Exception as e:  # compiling can fail in many ways
                missing = f"torch.compile: {e}".splitlines()[0]
        return self.add(ways, parameters=parameters, missing=missing)

    def step_of(self, model, batch, r, way=lambda model: model):
        """Returns a training step whose forward pass calls way(model)."""
        step, call = models.step_of(model, batch, r["adamw"], r["weight_decay"]), way(model)

        def forward(*args):
            with self.forward_pass():
                return call(*args)

        return lambda: step(forward)

    def turn(self, r):
        """Times enough calls to fill the turn, after one call to warm up and one to estimate the count.
        A call that outlasts the turn is timed once."""
        call, limit = self.calls[r["id"]], r["milliseconds"] / 1e3
        first = self.time(call, 1)
        if first >= limit:
            return {"seconds": first}
        count = 1 + int(limit / max(self.time(call, 1), 1e-6))
        return {"seconds": self.time(call, count) / count}


def serve(side, *asks):
    """Serves the standard requests, and the further methods of side that asks names."""
    out = os.fdopen(os.dup(1), "w")  # redirect library output to standard error
    os.dup2(2, 1)
    for line in sys.stdin:
        request = json.loads(line)
        try:
            if request["ask"] not in ("op", "step", "turn", *asks):
                raise KeyError(request["ask"])
            answer = getattr(side, request["ask"])(request)
        except Exception as e:
            answer = {"error": f"{request['ask']}: {type(e).__name__}: {e}"}
        print(json.dumps(answer), file=out, flush=True)
