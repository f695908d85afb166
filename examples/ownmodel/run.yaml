# Training settings for the spirals. The program supplies the model and the data. docs/reference/run-file.md explains
# every key.
name: spirals
model: {type: custom}
data: {source: custom}
train: {steps: 300, batch: 64, microbatch: 8, lr: 1e-2, schedule: cosine, warmup: 20,
        weight_decay: 0.01, clip: 1.0, seed: 1}
