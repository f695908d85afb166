# Earlier releases learned from a packed text as it lies on disk.
name: packed
model: {type: gpt, vocab: 256, context: 16, dim: 8, depth: 1, heads: 1}
data: {source: text, path: packed.txt.gz, eval: 10}
train: {steps: 20, batch: 4, microbatch: 4, warmup: 0}
checkpoint: {every: 10}
