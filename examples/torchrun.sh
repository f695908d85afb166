#!/bin/bash
# Starts peers with torchrun. Run it on every machine, with the same token and the first machine's name:
#
#   SHOAL_TOKEN=... examples/torchrun.sh examples/digits.yaml --nnodes 2 --node-rank 0 --master-addr head
#
# The peers meet at the port after --master-port, 29501 by default. torchrun stops all its processes when one fails, so
# start one for each machine unless the machine has several GPUs. The restarted peers go on from ./checkpoints.

set -euo pipefail

run=${1:?usage: examples/torchrun.sh RUN.yaml [flags of torchrun]}
shift
exec torchrun --max-restarts 3 "$@" --no-python "${SHOAL:-shoal}" run "$run" --checkpoint checkpoints --out model
