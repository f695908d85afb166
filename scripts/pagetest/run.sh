#!/bin/sh
# Runs the page's tests, or only those in the named files.
set -eu
cd "$(dirname "$0")"
./install.sh
exec node --test "$@"
