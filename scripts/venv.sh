#!/bin/sh
# venv.sh FOLDER REQUIREMENTS creates a Python environment in FOLDER from a requirements file. It does nothing if the
# environment is up to date.
set -eu
cd "$(dirname "$0")/.."
if cmp -s "$2" "$1/requirements.txt"; then
	exit 0
fi
rm -rf "$1"
"${PYTHON:-python3}" -m venv "$1"
"$1/bin/pip" install --quiet --requirement "$2"
cp "$2" "$1/requirements.txt"
