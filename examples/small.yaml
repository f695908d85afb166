# A run that takes seconds, for trying things out. It is too small to learn much. It covers several epochs, and each
# ends with a partial batch.
#   shoal testnet --run examples/small.yaml --peers 3

name: small
model: {type: vit, image: 28, patch: 7, channels: 1, dim: 16, depth: 3, heads: 2, classes: 10}
data: {source: digits, samples: 150, eval: 200}
train: {steps: 30, batch: 32, microbatch: 4, lr: 5e-3, schedule: cosine, warmup: 3,
        weight_decay: 0.05, clip: 1.0, seed: 1}
mesh: {strategy: fsdp, backups: 1, wrap: block}
precision: {params: bf16, reduce: fixed32}
wire: {packing: auto}
