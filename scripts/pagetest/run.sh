#!/bin/sh
# Runs the page's tests, or only those in the named files. Installs node_modules first if package-lock.json changed.
set -eu
cd "$(dirname "$0")"
if ! cmp -s package-lock.json node_modules/installed.json; then
	npm ci --no-audit --no-fund --silent
	cp package-lock.json node_modules/installed.json
fi
exec node --test "$@"
