# A byte-level language model that trains in seconds: a tiny GPT learns the text next to this file.
#   shoal testnet --run examples/harbour.yaml
# docs/reference/data.md has more on files.

name: harbour
model: {type: gpt, vocab: 256, context: 64, dim: 64, depth: 4, heads: 4}
data: {source: text, path: harbour.txt}
train: {steps: 150, batch: 32, microbatch: 8, lr: 2e-3, schedule: cosine, warmup: 20,
        weight_decay: 0.3, clip: 1.0, seed: 1}
mesh: {strategy: fsdp, backups: 1, wrap: block}
precision: {params: bf16, reduce: fixed32}
wire: {packing: auto}
