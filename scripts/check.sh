#!/usr/bin/env bash
# Runs make check: what a release must pass beside .ci/run. The drills find more faults on a busy machine, so
# the other parts run beside them. The drills' output comes last.
set -euo pipefail
cd "$(dirname "$0")/.."

# Otherwise the drills and the other parts would install and build these at the same time.
scripts/install-deps.sh units
scripts/test-programs.sh >/dev/null

drills_log=$(mktemp)
set -m # a process group of its own, so that the trap ends all of it
scripts/parts.sh drills </dev/null >"$drills_log" 2>&1 &
drills_job=$!
set +m
trap 'kill -- "-$drills_job" 2>/dev/null || true; rm -f "$drills_log"' EXIT

code=0
scripts/parts.sh package databases upgrade || code=$?
echo "== waiting for the drills, whose output so far is in $drills_log"
wait "$drills_job" || code=$?
cat "$drills_log"
exit "$code"
