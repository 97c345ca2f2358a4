#!/usr/bin/env bash
# Runs suites of scripts/suite.sh, one after the other, and prints the time of each. A failed suite does not stop the others.
#
#   scripts/parts.sh drills upgrade
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/go-flags.sh
GOFLAGS+=" -count=1" # no result comes from the cache
trap 'exit 130' INT

code=0
results=()
for part in "$@"; do
	echo "== $part"
	began=$SECONDS
	result=passed
	scripts/suite.sh "$part" || { code=$?; result=FAILED; }
	results+=("$part $result in $((SECONDS - began)) s")
done
printf '== %s\n' "${results[@]}"
exit "$code"
