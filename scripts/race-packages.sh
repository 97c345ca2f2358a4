#!/usr/bin/env bash
# Prints the packages whose short tests all get the race detector in CI. With -complete, it prints
# only those that have no long tests, for which that run is therefore enough.
set -euo pipefail
cd "$(dirname "$0")/.."

# concurrent prints the product's packages that start goroutines. It skips those whose tests are
# mostly about SQL or run other processes. There, single tests ask for testrun.WithRace.
concurrent() {
	git grep --untracked -lE '^[[:space:]]+go [[:alpha:]]|\.Go\(|AfterFunc\(' -- '*.go' ':!*_test.go' ':!*/testdata/*' \
		':!examples' ':!scripts' ':!internal/lab/bench' ':!internal/test' ':!internal/lab/torture' |
		sed 's|/[^/]*$||; s|^|./|' | sort -u |
		grep -vxE './(cmd/waltz|sinks|applier/(service|mysql|postgres)|migrations|internal/(servicestate/fixednames|ops/viewread))'
}

packages=$(printf '%s\n' ./internal/test/e2e/cluster ./applier/sqlite ./internal/base/vfs && concurrent)
if [ "${1:-}" = -complete ]; then
	long=$(go run ./scripts/findtests Long)
	grep -vxF -e "$long" <<<"$packages"
else
	echo "$packages"
fi
