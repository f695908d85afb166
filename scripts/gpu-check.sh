#!/bin/sh
# gpu-check.sh checks and measures this machine's NVIDIA GPU in under 9 minutes. It writes gpu-check.json and
# gpu-check.md to the current folder; see docs/gpu.md. It needs the driver. The comparison also needs PyTorch in $PYTHON
# or python3.
#
#	gpu-check.sh                 on a machine with a GPU
#	gpu-check.sh --stub FOLDER   a rehearsal without one, with the libcuda.so.1 in FOLDER
set -eu
out=$PWD
cd "$(dirname "$0")/.."
program=build/gpu/gpucheck
if [ ! -x $program ]; then
	echo "gpu-check.sh: $program is missing: unpack the archive from \`make gpu-bundle\` and run its script" >&2
	exit 1
fi
if [ "${1:-}" = --stub ] && [ $# = 2 ]; then
	LD_LIBRARY_PATH=$(cd "$out" && cd "$2" && pwd)
	export LD_LIBRARY_PATH
	set -- -rehearse
elif [ $# -gt 0 ]; then
	echo "gpu-check.sh: the only accepted argument is --stub FOLDER" >&2
	exit 2
fi
python=${PYTHON:-python3}
if ! "$python" -c 'import torch' 2>/dev/null; then
	echo "gpu-check.sh: $python has no PyTorch, so the comparison is skipped: set PYTHON to one that has it" >&2
	python=
fi
exec $program -out "$out" -python "$python" "$@"
