#!/usr/bin/env bash
# Runs every fuzz target for a time, one after the other: scripts/fuzz.sh 30s [FOLDER]
# An input that fails is saved in the package's testdata/fuzz. Commit it with the fix.
set -euo pipefail
cd "$(dirname "$0")/.."

targets=$(git grep -oE '^func Fuzz[A-Za-z0-9_]*' -- "${2:-.}/*_test.go") || { echo "no fuzz target in ${2:-.}" >&2; exit 2; }
failed=()
for target in $(sed 's/:func /:/' <<<"$targets"); do
	pkg=./$(dirname "${target%:*}") name=${target#*:}
	if out=$(go test -vet=off -run '^$' -fuzz "^$name\$" -fuzztime "$1" "$pkg" 2>&1); then
		echo "ok    $pkg $name: $(grep -oE 'execs: [0-9]+' <<<"$out" | tail -n 1)"
	else
		printf '%s\nFAIL  %s %s\n' "$out" "$pkg" "$name"
		failed+=("$name")
	fi
done
[ ${#failed[@]} -eq 0 ] || { echo "failed: ${failed[*]}" >&2; exit 1; }
