#!/usr/bin/env bash
# With SHARD=2/4, prints every fourth line of its input, from the second on. Without SHARD, it prints all.
set -euo pipefail
[[ ${SHARD:-1/1} =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || { echo "SHARD is $SHARD: want a value like 2/4" >&2; exit 2; }
awk -v n="${BASH_REMATCH[1]}" -v of="${BASH_REMATCH[2]}" '(NR - 1) % of == n - 1'
