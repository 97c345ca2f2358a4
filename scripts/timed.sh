#!/usr/bin/env bash
# Runs a command that runs go test. Then it prints the failed tests again, which are hard to find
# between the other packages, the ten slowest packages, and the time. It has the command's exit code.
#
#   scripts/timed.sh NAME COMMAND...
set -uo pipefail
name=${1:?usage: timed.sh NAME COMMAND...}
shift
log=$(mktemp)
trap 'rm -f "$log"' EXIT

"$@" 2>&1 | tee "$log"
code=$?

# What is repeated is indented, so that an enclosing timed.sh does not count it twice.
if grep -aq '^--- FAIL' "$log"; then
	echo "== the failed tests again"
	sed -n $'/^--- FAIL/,/^FAIL\t/s/^/  /p' "$log" | cut -c 1-400 | tail -n 200
fi

slowest=$(awk -F '\t' '
	$1 ~ /^(ok *|FAIL)$/ && $3 ~ /^[0-9.]+s/ { seconds[$2] += $3 }
	END { for (package in seconds) printf "%7.1f s  %s\n", seconds[package], package }
' "$log" | sort -rn | head -n 10)
[ -z "$slowest" ] || printf '== the slowest packages\n%s\n' "$slowest"

result=passed
[ "$code" -eq 0 ] || result=FAILED
echo "== $name $result in $((SECONDS / 60)) min $((SECONDS % 60)) s;" \
	"packages: $(grep -ac $'^ok *\t' "$log") passed, $(grep -ac $'^FAIL\t' "$log") failed"
exit "$code"
