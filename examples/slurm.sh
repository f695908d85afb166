#!/bin/bash
# Trains one run on a Slurm allocation, with one peer for each task. If a task or a node dies, the others continue. If
# the job is requeued, it resumes from its newest checkpoint.
#
#   sbatch --nodes=4 examples/slurm.sh examples/digits.yaml
#
# SHOAL is the program (default: shoal, from the PATH), OUT a folder that all nodes share (default: ./shoal-JOBID).

#SBATCH --job-name=shoal
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=1
#SBATCH --cpus-per-task=8
#SBATCH --time=01:00:00
#SBATCH --requeue
#SBATCH --no-kill

set -euo pipefail

run=${1:?usage: sbatch examples/slurm.sh RUN.yaml}
out=${OUT:-$PWD/shoal-$SLURM_JOB_ID}
umask 077 # anyone who can read the token can join the run
mkdir -p "$out"
[ -s "$out/token" ] || od -An -N16 -tx1 /dev/urandom | tr -d ' ' >"$out/token"

# Some versions of srun don't inherit --cpus-per-task.
srun --no-kill --kill-on-bad-exit=0 --cpus-per-task="${SLURM_CPUS_PER_TASK:-1}" \
  "${SHOAL:-shoal}" run "$run" --token-file "$out/token" \
  --checkpoint "$out/checkpoints" --report "$out/report" --out "$out/model"
