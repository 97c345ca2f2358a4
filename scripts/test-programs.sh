#!/usr/bin/env bash
# Builds the waltz and ledger that the tests of all packages share, and prints their folder, for
# WALTZ_TEST_BIN. If that variable is set, it only prints it.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/go-flags.sh
[ -z "${WALTZ_TEST_BIN:-}" ] || exec echo "$WALTZ_TEST_BIN"

# go build sets the time of a program even if that is up to date, and go test would then repeat the
# tests that use it. So they get a copy, which is replaced only if it differs.
go build -buildvcs=false -ldflags=-w -o bin/test/built/ ./cmd/waltz ./examples/ledger
for name in waltz ledger; do
	if ! cmp -s "bin/test/built/$name" "bin/test/$name"; then
		cp "bin/test/built/$name" "bin/test/$name.$$"
		touch -t 200001010000 "bin/test/$name.$$" # go test caches no result that has used a file of the last seconds
		mv "bin/test/$name.$$" "bin/test/$name"
	fi
done
echo "$PWD/bin/test"
