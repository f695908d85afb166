# A byte-level language model: a small GPT learns to continue a text of a megabyte or more, in minutes on a laptop.
#   shoal testnet --run examples/text.yaml --data text:FILE
# docs/reference/data.md has more on files.

name: text
model: {type: gpt, vocab: 256, context: 64, dim: 128, depth: 4, heads: 4}
data: {source: text}
train: {steps: 1500, batch: 32, microbatch: 8, lr: 2e-3, schedule: cosine, warmup: 100,
        weight_decay: 0.1, clip: 1.0, seed: 1}
mesh: {strategy: fsdp, backups: 1, wrap: block}
precision: {params: bf16, reduce: fixed32}
wire: {packing: auto}
