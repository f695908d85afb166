#!/bin/sh
# tests.sh PATTERN FILE... prints a regular expression for go test -run. It names the tests in the files that have a
# line which matches the extended regular expression PATTERN. Selecting tests by what they contain can't forget one.
set -eu
export PATTERN="$1"
shift
awk -F '[ (]' '
	/^func / { test = $2 ~ /^Test/ ? $2 : "" }
	test != "" && $0 ~ ENVIRON["PATTERN"] { names = names (names == "" ? "" : "|") test; test = "" }
	END {
		if (names == "") { print "tests.sh: no test has " ENVIRON["PATTERN"] > "/dev/stderr"; exit 1 }
		print "^(" names ")$"
	}' "$@"
