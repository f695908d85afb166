# Chosen by: shoal train --from=/home/ann/base --lora=true --steps=30 /home/ann/qa.csv
# A Shoal run file. `shoal init` shows the defaults; docs/reference/run-file.md explains each key.

name: qa                  # name of the run

model:
  type: phi3              # model architecture; with custom, a Go program supplies the model (vit, gpt, custom, llama, qwen2, qwen3, hf-vit, mistral, gemma3, phi3, smollm3, granite)
  from: /home/ann/base    # model to start from: a folder, a checkpoint, or a name on Hugging Face; --from overrides it
  dim: 24                 # embedding width
  depth: 2                # number of transformer blocks
  heads: 4                # number of attention heads; must divide dim
  vocab: 320              # vocabulary size; at least 256 for text
  context: 48             # context length: tokens per sample
  positions: 256          # longest sequence that the model can take; 0 means context
  kv_heads: 4             # number of key and value heads; must divide heads; 0 means heads
  head_dim: 6             # width of a head; must be even; 0 means dim / heads
  hidden: 40              # width of the MLP; 0 means 4 x dim
  norm_eps: 0.001         # epsilon of the norms
  untied: false           # whether the head has its own weights instead of the embedding's (true, false)
  window: 15              # sliding window: tokens that a token sees; 0 for all
  rope_theta: 10000       # base of the rotary embedding's wavelengths
  rope_scaling: none      # how the rotary embedding is stretched for long sequences (none, linear, llama3, yarn, longrope)
  rope_share: 0           # the part of a head that is rotated; 0 means all

lora:
  rank: 8                 # rank of the adapters that are trained instead of the model in from; 0 for no LoRA
  alpha: 16               # the adapters' output is multiplied by alpha / rank
  targets: all-linear     # linear layers that get an adapter (all-linear, or names such as q_proj v_proj)
  layers: 0               # number of blocks, counted from the last, that get adapters; 0 for all
  base: fp32              # format in which the frozen model is kept and used; nf4 is QLoRA (fp32, bf16, nf4)

data:
  source: chat            # kind of training data; with custom, a Go program supplies it (digits, mnist, text, tokens, texts, jsonl, chat, images, custom)
  path: /home/ann/qa.csv  # where the files are on this machine; not part of the run; --data overrides it
  eval: 16                # maximum number of held-out samples to evaluate on; 0 for no evaluation
  columns: ""             # the columns or keys with the question and the answer, unless they have the usual names
  skip_bad: false         # whether to leave out records that can't be read, instead of stopping (true, false)

train:
  steps: 30               # number of training steps
  epochs: 0               # passes over the data; if not 0, it replaces steps
  batch: 4                # global batch size: samples per step
  microbatch: 1           # samples that a peer computes at once; at most batch
  lr: 0.001               # peak learning rate
  min_lr: 0               # learning rate at the end of a cosine schedule; at most lr
  schedule: constant      # learning rate schedule after the warmup (cosine, constant)
  warmup: 5               # number of warmup steps; at most steps
  beta1: 0.9              # AdamW's decay rate for the mean gradient
  beta2: 0.95             # AdamW's decay rate for the mean squared gradient
  eps: 1e-08              # AdamW's epsilon, added to the denominator
  weight_decay: 0         # decoupled weight decay; not applied to norms and biases
  clip: 1                 # maximum gradient norm; 0 for no clipping
  seed: 1                 # random seed for the initial parameters and the sample order
  frozen: ""              # names of parameters that are not trained
  eval_every: 10          # steps between evaluations on the held-out samples; 0 for only after the last step
  keep: last              # which model to keep: the last step's, or the one with the best held-out loss (last, best)
  islands: 1              # slices of each batch that train separately and are joined after each round; must divide batch

mesh:
  strategy: fsdp          # ddp shards nothing, zero1 shards optimizer state, zero2 also gradients, fsdp also parameters; pipeline splits the model by layers; with central, one peer owns everything (fsdp, zero2, zero1, ddp, pipeline, central)
  in_flight: 0            # pipeline only: the most microbatches on their way at once; 0 for enough to keep the peers busy
  backups: 1              # extra peers that keep a copy of each shard, ready to take over; with ddp, every peer has a copy
  wrap: block             # how much is gathered and freed as one unit: a block, K blocks, or blocks up to N bytes (block, layers:K, bytes:N, with whole numbers from 1)
  reshard: auto           # fsdp and pipeline: whether to free a gathered unit between forward and backward; auto frees it if the model exceeds 64 MiB as float32 (auto, true, false)
  recompute: auto         # whether to recompute activations in the backward pass (auto, always, never)
  audit_every: 50         # steps between checks that backups match their owners; 0 for no checks
  timing: lan             # how soon a silent peer counts as lost: about 2.5 s with lan, 6 s with wan (lan, wan)
  lost_after: 60          # seconds to wait when all holders of a shard are gone; then the run goes back to a checkpoint or ends
  offload: none           # with cpu, a GPU peer keeps its shards and optimizer state in main memory instead of on the GPU (none, cpu)
  standby: auto           # whether slow peers stand by: they then hold no state, as long as the others have enough memory (auto, never)

precision:
  params: fp32            # format in which parameters are sent and used (bf16, fp32)
  reduce: fixed32         # format in which gradients are summed (fixed32, fixed16, fp32, bf16)
  exact: true             # whether to admit only peers that compute bit-identical results (true, false)
  compute: float32        # format in which GPUs multiply; bf16 implies exact: false; other peers always use float32 (float32, bf16)

wire:
  packing: auto           # lossless compression of network traffic (auto, on, off)

checkpoint:
  every: 0                # steps between checkpoints; 0 for none
  keep: 2                 # number of recent checkpoints to keep
