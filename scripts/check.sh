#!/usr/bin/env bash
# Runs what takes too long for make test: the longer form of the tests that have one, all rows of
# the bank, the race detector in the processes that are killed, and the tests for MariaDB on a
# MySQL server. If it can't get a MySQL server, the last line says that MySQL was not tested.
set -euo pipefail
cd "$(dirname "$0")/.."
began=$SECONDS
step() { echo "== $1 ($((SECONDS - began)) s)"; }

# tests runs the tests of packages whose names fit a pattern.
tests() { WALTZ_CHECK=1 scripts/test.sh -timeout 15m -run "$1" "${@:2}"; }

step "longer forms"
longer='Guarantees|Killed|Cut|Stopped|ServerAway|AtOnce|Crash|Flipped|Repair|Reset|Harm|Columns|ReadErrors|Exact|Proposed|Large|Share|Promote|Restart|Schedules'
tests "$longer|Commands/guide/" -skip '^TestCommands/guide.md$' ./storage ./applier/{postgres,mysql,sqlite} ./docs ./sinks ./migrations ./embedded ./internal/test/sim

step "processes with the race detector, all rows of the bank"
tests 'Import|Sink|Shop|Kill9|KilledAt|Dies|Failed|FullDisk' ./internal/test/e2e ./examples/ledger

step "what make test leaves out"
scripts/test.sh -timeout 15m -run "$(scripts/long-tests.sh whole)" ./internal/test/{e2e,archtest} ./cmd/waltz ./docs ./examples/ledger

step "MySQL"
if ! mysqld=$(scripts/get-mysql.sh); then
	echo "MySQL was NOT tested: no server could be had (see above)."
	exit 0
fi
echo "testing on $("$mysqld" --no-defaults --version)"
export WALTZ_TEST_MYSQLD=$mysqld
scripts/test.sh -timeout 15m -skip '^TestFaultsOfTheServer$' ./applier/mysql # the skipped test expects MariaDB's error texts
scripts/test.sh -timeout 15m -run 'Exact|NewVersion|Start|Exclusive|Promote' ./sinks
tests '^Test(Import|Sink)OnMariaDBWithKills$' ./internal/test/e2e
(cd applier/sqltools && ../../scripts/test.sh -run 'OnMariaDB$' .)
step "done"
