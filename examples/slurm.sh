#!/bin/bash
# Trains one run on a Slurm allocation. The first task starts the run. The others read its link from a shared folder and
# join.
#
#   sbatch --nodes=4 examples/slurm.sh examples/digits.yaml
#
# SHOAL is the program (default: shoal, from the PATH), OUT the shared folder (default: ./shoal-JOBID).

#SBATCH --job-name=shoal
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=1
#SBATCH --cpus-per-task=8
#SBATCH --time=01:00:00

set -euo pipefail

export RUN=${1:?usage: sbatch examples/slurm.sh RUN.yaml}
export SHOAL=${SHOAL:-shoal}
export OUT=${OUT:-$PWD/shoal-$SLURM_JOB_ID}
umask 077 # anyone who can read the link can join the run
mkdir -p "$OUT"
: >"$OUT/up.log" # discard the link of an earlier job
rm -f "$OUT/ended"

# Every task of the job runs this. It is a function because Slurm copies the script only to the first node.
task() {
  set -euo pipefail
  local cores=${SLURM_CPUS_PER_TASK:-1} link= ended=
  if [ "$SLURM_PROCID" -eq 0 ]; then
    trap 'touch "$OUT/ended"' EXIT # so that nobody waits for a link that won't come
    "$SHOAL" up "$RUN" --peers "$SLURM_NTASKS" --cores "$cores" --report "$OUT/report" --out "$OUT/model" |
      tee "$OUT/up.log"
    return
  fi
  for _ in $(seq 600); do
    [ ! -e "$OUT/ended" ] || ended=1 # check this first, so that the log is complete when we give up
    link=$(grep -m 1 -o 'shoal:[a-z2-7]*' "$OUT/up.log" || true)
    [ -z "$link$ended" ] || break
    sleep 0.2
  done
  if [ -z "$link" ]; then
    echo "slurm.sh: there is no link in $OUT/up.log: see the first task's output" >&2
    return 1
  fi
  exec "$SHOAL" join "$link" --cores "$cores" >"$OUT/join-$SLURM_PROCID.log"
}
export -f task

srun bash -c task # if a task fails, the others continue without it
