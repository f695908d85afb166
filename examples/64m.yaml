# Two steps of a vision transformer with 64 million parameters, for measuring memory use. See docs/reference/costs.md.
name: 64m
model: {type: vit, image: 28, patch: 7, channels: 1, dim: 512, depth: 20, heads: 8, classes: 10}
data: {source: digits, eval: 16}
train: {steps: 2, batch: 8, microbatch: 2, warmup: 1}
