#!/bin/sh
# Regenerates the goldens with PyTorch. Tests read the committed files and need neither this script nor PyTorch. It uses
# the system's PyTorch if there is one (Debian: apt-get install python3-torch). Otherwise it installs PyTorch into .venv
# in this folder, which takes a few gigabytes.
set -eu
cd "$(dirname "$0")"
python=${PYTHON:-/usr/bin/python3}
if ! "$python" -c 'import torch' 2>/dev/null; then
	[ -d .venv ] || python3 -m venv .venv
	.venv/bin/pip install --quiet torch numpy
	python=.venv/bin/python
fi
export PYTHONDONTWRITEBYTECODE=1
"$python" vit.py ../../model/vit/testdata
"$python" gpt.py ../../model/gpt/testdata
