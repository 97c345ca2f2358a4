#!/usr/bin/env bash
# Runs one suite, and installs what it needs. Each function suite_NAME below is a suite.
#
#   scripts/suite.sh NAME
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/go-flags.sh
unset WALTZ_SKIP_LONG WALTZ_TEST_QUICK

# run_tests runs the tests in its input, which has a package and a name on each line. The packages keep their order.
run_tests() {
	local found names
	found=$(grep '^\./')
	names=$(cut -d ' ' -f 2 <<<"$found" | paste -s -d '|' -)
	cut -d ' ' -f 1 <<<"$found" | uniq | xargs scripts/test.sh -timeout 2h -run "^($names)\$"
}

# marked prints the tests that have one of some marks of package testrun. With a pattern, it prints those of matching packages.
# shellcheck disable=SC2086 # the marks are split into words
marked() { go run ./scripts/findtests $1 | grep -E "^\./(${2:-.*}) "; }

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

use_mysql9() {
	local mysqld
	mysqld=$(scripts/get-mysql.sh)
	use_mysql "$mysqld"
}

use_postgresql18() {
	WALTZ_TEST_POSTGRES_BIN=$(scripts/get-conda.sh postgresql=18)
	export WALTZ_TEST_POSTGRES_BIN
}

# on_other_server runs all tests with this mark, and the module of sqlc and sqlx.
on_other_server() {
	share_programs
	marked "$1" | run_tests
	cd applier/sqltools
	../../scripts/test.sh .
}

## The parts of .ci/run.

suite_build() { make -j 2 install-deps build; }

suite_test() { make test ALL=1; }

# The adapter, and the tests that compare the databases with each other, on MySQL 8.4.
suite_mysql() {
	use_mysql
	marked OnMySQLInCI | WALTZ_SKIP_LONG=1 run_tests
}

concurrent_core=(./storage ./server/... ./applier/sqlite ./pglog ./applier/memory ./applier ./txcontext ./waltz ./metadata/local)

suite_race() {
	use_disk
	RACE=1 WALTZ_SKIP_LONG=1 scripts/test.sh -timeout 30m "${concurrent_core[@]}"
}

suite_compile_race() { RACE=1 scripts/test.sh -compile "${concurrent_core[@]}"; }

suite_lint() { make lint; }

## The parts of make check.

# Slowness has revealed more faults than the race detector, so a busy loop competes with the drills.
suite_drills() {
	echo "bank rows: ${WALTZ_TEST_BANK_DIR:-generated, because WALTZ_TEST_BANK_DIR is not set}"
	share_programs
	while :; do :; done &
	busy=$!
	trap 'kill "$busy"' EXIT
	WALTZ_CHECK=1 run_tests <scripts/drills.txt
}

# The adapters, and the comparisons of reports and queries with the databases' own results, on MySQL 9 and PostgreSQL 18.
suite_databases() {
	local packages='applier/(mysql|postgres|verify)|migrations|internal/(sql|matview)/.*|sinks|sinks/internal/translate'
	use_mysql9
	use_postgresql18
	share_programs
	{
		marked 'OnMySQL OnPostgreSQL' "$packages"
		marked OnMySQLInCI applier/service
	} | run_tests
}

suite_upgrade() { make compat; }

# The archive and the Debian package for this machine, the demo on a cluster, the site, and whether other systems compile.
suite_package() {
	local platform
	make check-dist PLATFORMS="$(go env GOOS)/$(go env GOARCH)"
	scripts/install-deps.sh units
	scripts/test.sh -run '^TestPackageInstallsAndUpgrades$' ./packaging
	make demo-cluster docs

	# go vet would also take the tests, which need Linux.
	for platform in darwin/arm64 windows/amd64; do
		echo "compiling for $platform"
		GOOS=${platform%/*} GOARCH=${platform#*/} go build -gcflags='all=-dwarf=false -N -l' ./cmd/waltz ./examples/ledger
	done
}

## The nightly suites. Each also runs when its packages change.

# changes_in reports whether some folders differ from the commit in BASE.
changes_in() { ! git diff --quiet "$BASE" -- "$@"; }

# The long tests of each package that differs from the commit in BASE, and the nightly suites that are about it.
suite_changed() {
	local packages suites=()
	BASE=$(git merge-base "${BASE:-origin/main}" HEAD)
	packages=$(go list -e -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | sed "s|^$PWD|.|")
	packages=$(for package in $packages; do ! changes_in ":(glob)$package/*" "$package/testdata" || echo "$package"; done | xargs)
	if changes_in README.md docs examples; then packages+=" ./docs"; fi

	if changes_in applier/mysql; then suites+=(all_on_mysql8 all_on_mysql9); fi
	if changes_in applier/postgres internal/pglog internal/capture; then suites+=(all_on_postgresql18); fi
	if changes_in internal/test/regions; then suites+=(regions); fi
	if changes_in internal/archive/objectstore/s3 embedded/s3archive; then suites+=(s3); fi
	if changes_in examples/broker; then suites+=(broker); fi
	if changes_in packaging/prometheus packaging/grafana; then suites+=(alerts); fi
	if changes_in internal/gateway/console internal/gateway/testdata/client examples/node; then suites+=(browser); fi
	if changes_in packaging scripts/dist.sh tools/nfpm; then suites+=(dist); fi
	if changes_in internal/test/platforms internal/base/vfs; then suites+=(arm64 arm64_short windows); fi

	[ -z "$packages" ] || make test PKGS="$packages" LONG=1 TEST_TIMEOUT=2h
	[ ${#suites[@]} -eq 0 ] || scripts/parts.sh "${suites[@]}"
}

# Every test without a build tag, in its longer form.
suite_long() { WALTZ_CHECK=1 make test LONG=1 TEST_TIMEOUT=4h; }

suite_all_on_mysql8() {
	use_mysql
	on_other_server OnMySQL
}

suite_all_on_mysql9() {
	use_mysql9
	on_other_server OnMySQL
}

suite_all_on_postgresql18() {
	use_postgresql18
	on_other_server OnPostgreSQL
}

# The ledger and a service lose one of three sites.
suite_regions() {
	share_programs
	scripts/test.sh -tags regions -count 1 -timeout 25m -skip '^TestMeasure' ./internal/test/regions
}

# Backups on SeaweedFS.
suite_s3() {
	local bin
	bin=$(scripts/get-conda.sh seaweedfs=4.18)
	use_disk
	PATH=$bin:$PATH scripts/test.sh -tags s3 -run SeaweedFS ./internal/archive/objectstore/s3 ./embedded/s3archive ./internal/test/e2e ./cmd/waltz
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

# The archives for all platforms.
suite_dist() { make check-dist; }

# The demo and services for Linux arm64 under qemu-user, alone and together with those for amd64.
suite_arm64() {
	scripts/install-deps.sh arm64
	scripts/test.sh -tags platforms -timeout 28m -run '^TestArm64$' ./internal/test/platforms
}

# The short tests of the formats, the storage, the client and the applier, for Linux arm64 under qemu-user.
suite_arm64_short() {
	local formats=(./internal/base/{record,txn,shape,vfs} ./internal/{archive,rpc/wire,rpc/storagewire,sql/schema} ./metadata/local ./applier/internal/rowtype)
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

suites=$(compgen -A function suite_ | sed 's/^suite_//' | xargs)
[[ " $suites " == *" ${1:-} "* ]] || { echo "usage: $0 NAME, which is one of: $suites" >&2; exit 2; }
[[ $1 =~ ^(build|compile_race|lint)$ ]] || scripts/install-deps.sh # build installs by itself, and the others need no server
"suite_$1"
