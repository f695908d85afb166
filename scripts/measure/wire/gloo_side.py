"""One rank of the PyTorch side of `measure wire`: all_reduce over gloo.

    gloo_side.py RANK WORLD STORE ELEMENTS

STORE is the rendezvous file. Once connected, the rank prints {"torch": VERSION}. For each line of standard input it
then sums ELEMENTS float32s over all ranks and prints {}. It exits when its input ends.
"""

import json
import sys

import torch
import torch.distributed as dist


def main():
    rank, world, store, elements = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3], int(sys.argv[4])
    torch.set_num_threads(1)
    dist.init_process_group("gloo", init_method=f"file://{store}", rank=rank, world_size=world)
    x = torch.full((elements,), rank + 1, dtype=torch.float32)
    dist.all_reduce(x)
    if not bool((x == world * (world + 1) / 2).all()):
        sys.exit("gloo's sum is wrong")
    x.zero_()  # keeps repeated sums finite
    print(json.dumps({"torch": torch.__version__}), flush=True)
    for _ in sys.stdin:
        dist.all_reduce(x)
        print("{}", flush=True)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
