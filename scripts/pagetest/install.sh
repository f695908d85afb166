#!/bin/sh
# Installs node_modules if package-lock.json has changed.
set -eu
cd "$(dirname "$0")"
if ! cmp -s package-lock.json node_modules/installed.json; then
	npm ci --no-audit --no-fund --silent
	cp package-lock.json node_modules/installed.json
fi
