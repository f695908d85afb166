# The default run: a vision transformer of 12 blocks learns drawn digits, in a minute or two on a laptop.
#   shoal up examples/digits.yaml --peers 3
# docs/reference/run-file.md explains every key. Omitted keys have their default values.

name: digits
model: {type: vit, image: 28, patch: 7, channels: 1, dim: 64, depth: 12, heads: 4, classes: 10}
data: {source: digits}
train: {steps: 450, batch: 64, microbatch: 8, lr: 2e-3, schedule: cosine, warmup: 20,
        weight_decay: 0.05, clip: 1.0, seed: 1}
mesh: {strategy: fsdp, backups: 1, wrap: block}
precision: {params: bf16, reduce: fixed32}
wire: {packing: auto}
