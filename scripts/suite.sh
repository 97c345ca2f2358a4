#!/usr/bin/env bash
# Runs one suite of make check or .ci/run, and installs what it needs. Each function suite_NAME below is
# a suite. The tests say themselves to which they belong: see internal/test/testrun.
#
#   scripts/suite.sh NAME
#   SHARD=2/4 scripts/suite.sh NAME      the second quarter of it
set -euo pipefail
cd "$(dirname "$0")/.."
unset WALTZ_SKIP_LONG WALTZ_KEEP_LONG WALTZ_TEST_QUICK

# marked runs this shard of the tests that have a mark. Their packages keep the order of scripts/findtests.
marked() {
	local found names
	found=$(go run ./scripts/findtests "$1" | scripts/shard.sh)
	names=$(cut -d ' ' -f 2 <<<"$found" | paste -s -d '|' -)
	cut -d ' ' -f 1 <<<"$found" | uniq | xargs scripts/test.sh -timeout 45m -run "^($names)\$"
}

# share_programs builds waltz and ledger once for all packages, like make test ALL=1.
share_programs() {
	WALTZ_TEST_BIN=$(scripts/test-programs.sh)
	export WALTZ_TEST_BIN
}

# use_disk keeps the tests' files out of memory, so that direct writes meet a real file system.
use_disk() { export TMPDIR=${TMPDIR:-/tmp}; }

# use_mysql replaces MariaDB by this mysqld, or else by MySQL 8.4.
use_mysql() {
	WALTZ_TEST_MYSQLD=${1:-$(scripts/get-conda.sh mysql-server=8.4)/mysqld}
	WALTZ_TEST_MYSQL_BIN=$(scripts/get-conda.sh mysql-client=8.4)
	export WALTZ_TEST_MYSQLD WALTZ_TEST_MYSQL_BIN
	"$WALTZ_TEST_MYSQLD" --no-defaults --version
}

# on_other_server runs the tests with this mark, and the module of sqlc and sqlx.
on_other_server() {
	share_programs
	marked "$1"
	cd applier/sqltools
	../../scripts/test.sh .
}

# concurrent prints those packages of the log, the connector, the applier, services and the gateway that start
# goroutines. It skips those whose tests are mostly about SQL or sinks. Single tests can ask for testrun.WithRace.
concurrent() {
	local folders=(waltz txcontext server storage pglog internal/{pglog,rpc,sql/pgdial,gateway} applier)
	echo ./applier/sqlite # it runs the applier's suite
	git grep --untracked -lE '^[[:space:]]+go [[:alpha:]]|\.Go\(|AfterFunc\(' -- "${folders[@]/%//*.go}" ':!*_test.go' ':!*/testdata/*' |
		sed 's|/[^/]*$||; s|^|./|' | sort -u | grep -vxE './(applier/(service|mysql|postgres)|internal/gateway/reports)'
}

## The suites of .ci/run.

# The adapter, and the tests that compare the databases with each other, on MySQL 8.4.
suite_mysql_short() {
	use_mysql
	WALTZ_SKIP_LONG=1 marked OnMySQLInCI
}

suite_race_short() {
	share_programs
	export RACE=1 WALTZ_SKIP_LONG=1
	(use_disk && concurrent | xargs scripts/test.sh -timeout 30m)
	marked WithRace
}

suite_compile_race_short() {
	{ concurrent && go run ./scripts/findtests WithRace; } | cut -d ' ' -f 1 | uniq | RACE=1 xargs scripts/test.sh -compile
}

## The suites of make check.

# A plain make test, in which most tests get no server.
suite_quick() { make test; }

# The long tests, in their short form.
suite_long() {
	share_programs
	marked Long
}

# The long tests and the longer forms, on every database, with the race detector also in their programs.
suite_stress() {
	echo "bank rows: ${WALTZ_TEST_BANK_DIR:-generated, because WALTZ_TEST_BANK_DIR is not set}"
	RACE=1 WALTZ_CHECK=1 marked InCheck
}

# All tests but the long ones, with the race detector.
suite_race() {
	use_disk
	make test ALL=1 LONG=0 RACE=1
}

# The promises to the releases before the newest.
suite_compat() { make compat RELEASES=older; }

suite_mysql() {
	use_mysql
	on_other_server OnMySQL
}

suite_mysql9() {
	local mysqld
	mysqld=$(scripts/get-mysql.sh)
	use_mysql "$mysqld"
	on_other_server OnMySQL
}

suite_postgresql18() {
	WALTZ_TEST_POSTGRES_BIN=$(scripts/get-conda.sh postgresql=18)
	export WALTZ_TEST_POSTGRES_BIN
	on_other_server OnPostgreSQL
}

# The ledger and a service lose one of three sites.
suite_regions() {
	share_programs
	scripts/test.sh -tags regions -count 1 -timeout 25m -skip '^TestMeasure' ./internal/test/regions
}

# Backups on SeaweedFS, with the race detector.
suite_s3() {
	local bin
	bin=$(scripts/get-conda.sh seaweedfs=4.18)
	use_disk
	PATH=$bin:$PATH RACE=1 scripts/test.sh -tags s3 -run SeaweedFS ./internal/archive/objectstore/s3 ./embedded/s3archive ./internal/test/e2e ./cmd/waltz
}

# A subscription feeds NATS JetStream, through kills, deploys, failovers and outages.
suite_broker() {
	scripts/install-deps.sh broker
	cd examples/broker
	PATH=$PATH:/usr/sbin ../../scripts/test.sh -v -count 1 -timeout 25m .
}

# The alert rules, with promtool.
suite_alerts() {
	local promtool
	promtool=$(scripts/get-promtool.sh)
	scripts/check-alerts.sh "$promtool"
}

# The console and the page of examples/node, in Chromium. Then the types of that example, and the OpenAPI document.
suite_browser() {
	local axe folder
	scripts/install-deps.sh browser
	axe=$(scripts/get-axe.sh)
	share_programs
	use_disk
	WALTZ_TEST_AXE=$axe scripts/test.sh -tags browser -count 1 -run Browser ./internal/gateway/console ./internal/test/e2e

	for folder in examples/node internal/gateway/testdata/client; do
		npm --prefix "$folder" ci --ignore-scripts --no-audit --no-fund
		npm --prefix "$folder" run check
	done
}

# The archive and the Debian package for this machine, and this shard's other platforms.
suite_dist() {
	local platforms
	platforms=$(printf '%s\n' linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 | scripts/shard.sh)
	platforms=$(printf '%s\n' "$(go env GOOS)/$(go env GOARCH)" "$platforms" | sort -u | xargs)
	make check-dist PLATFORMS="$platforms"
}

# The systemd units of an installed package, with systemd-analyze verify.
suite_units() {
	scripts/install-deps.sh units
	scripts/test.sh -run '^TestPackageInstallsAndUpgrades$' ./packaging
}

# The demo and services for Linux arm64 under qemu-user, alone and together with those for amd64.
suite_arm64() {
	scripts/install-deps.sh arm64
	scripts/test.sh -tags platforms -timeout 28m -run '^TestArm64$' ./internal/test/platforms
}

# The short tests of the formats, the storage, the client and the applier, for Linux arm64 under qemu-user.
suite_arm64_short() {
	local formats=(./internal/base/{record,txn,shape,vfs} ./internal/{archive,rpc/wire,rpc/storagewire,sql/schema} ./metadata/local ./applier/service/internal/declaring/rowtype)
	scripts/install-deps.sh arm64
	export WALTZ_TEST_EMULATOR=qemu-aarch64
	GOARCH=arm64 scripts/test.sh -exec "$WALTZ_TEST_EMULATOR" -short -p 2 -timeout 20m \
		"${formats[@]}" ./storage/... ./waltz/... ./txcontext ./applier ./applier/{internal/...,memory,sqlite}
}

# waltz dev, the demo, the service seats and a sink for Windows, under Wine.
suite_windows() {
	local bin
	scripts/install-deps.sh windows
	bin=$(scripts/get-wine.sh)
	use_disk
	PATH=$bin:$PATH scripts/test.sh -tags platforms -timeout 28m -run '^TestWindows$' ./internal/test/platforms
}

# What go get -u does to the service seats, in a copy of go.mod.
suite_newest() {
	local packages=(./examples/seats ./applier/{postgres,mysql,tracing} ./sinks)
	copy=$(mktemp -d)
	trap 'rm -rf "$copy"' EXIT
	cp go.mod go.sum "$copy"
	export GOFLAGS="${GOFLAGS:-} -modfile=$copy/go.mod"

	go get -u -t "${packages[@]}"
	go build "${packages[@]}"
	scripts/test.sh ./examples/seats
}

suites=$(compgen -A function suite_ | sed 's/^suite_//' | xargs)
[[ " $suites " == *" ${1:-} "* ]] || { echo "usage: $0 NAME, which is one of: $suites" >&2; exit 2; }
[ "$1" = compile_race_short ] || scripts/install-deps.sh # that one runs beside other parts, which install
"suite_$1"
