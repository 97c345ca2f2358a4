#!/usr/bin/env bash
# Runs make test over the whole project. Further arguments are for go test.
#
#   scripts/test-tier.sh quick [FLAG...]      a plain make test
#   scripts/test-tier.sh all [FLAG...]        make test ALL=1, or with LONG=1 every test
#
# shellcheck disable=SC2086 # lists of packages are split into words
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/go-flags.sh

# These packages consist mostly of benchmarks and drills, so they are tested only with LONG=1.
only_in_long=(
	./bench ./internal/lab/... ./examples/tpcc/...
	./internal/test/{contexts/...,deploys,failover,hosted,longlog,losttail,overload,reads}
)

# make test does not even link these. In the other packages, a test is skipped when it asks for what make test lacks.
only_in_all=(
	# Their tests mostly need servers, or run whole programs or simulations.
	./internal/capture/... ./sinks/internal/{binding,captured,crosscheck,publish,sourcetypes,translate} ./internal/matview/ivm
	./pglog ./internal/pglog/... ./metadata/zk ./internal/sql/pgdial ./internal/sqldb ./examples/stock
	./internal/test/{compat/...,dbtest,e2e/...,fairness,forwarding,nginxtest,publishing,sim/...}
	./cmd/waltz/... ./internal/gateway/... ./internal/ops/... ./scripts/... ./applier/internal/sim

	# Each of these links the whole framework once more, for a few tests.
	./applier/{metrics,tracing} ./internal/backup/...

	# The tests of declared services take as long as all of make test.
	./applier/service/... ./internal/servicestate/... ./app ./admission
	./examples/{bank,billing,cinema,legacy,payments,privacy,seats,transfers}/...
)

# These take longest, so they start first.
longest=(./cmd/waltz ./sinks ./applier/service ./internal/test/e2e ./docs ./applier/service/personal ./app ./applier/mysql ./applier/postgres ./examples/ledger)

# packages prints every package but those in the arguments.
packages() {
	local unwanted=
	[ $# -eq 0 ] || unwanted=$(go list -find "$@") || return
	go list -e -find "${longest[@]}" ./... | grep -vxF -e "$unwanted"
}

# with_tests prints those of the packages that have tests.
with_tests() { go list -e -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@"; }

quick() {
	local wanted code=0
	wanted=$(packages "${only_in_all[@]}" "${only_in_long[@]}")
	# go test would also compile the packages without tests, many of which are whole programs.
	wanted=$(with_tests $wanted)

	WALTZ_TEST_QUICK=1 WALTZ_SKIP_LONG=1 scripts/timed.sh "make test" scripts/test.sh "$@" $wanted || code=$?
	echo "== make test ALL=1 adds services, commands and most tests that need servers, and LONG=1 the long tests"
	return "$code"
}

all() {
	local wanted code=0
	export WALTZ_TEST_QUICK='' WALTZ_SKIP_LONG=''
	if [ "${LONG:-}" = 1 ]; then
		wanted=$(packages)
	else
		wanted=$(packages "${only_in_long[@]}")
		WALTZ_SKIP_LONG=1
	fi
	wanted=$(with_tests $wanted)

	scripts/test.sh "$@" $wanted || code=$?
	GOWORK=$PWD/tools/modules.work scripts/test.sh "$@" ./applier/sqltools || code=$?
	return "$code"
}

[[ ${1:-} =~ ^(quick|all)$ ]] || { echo "usage: $0 quick|all [FLAG...]" >&2; exit 2; }
WALTZ_TEST_BIN=$(scripts/test-programs.sh)
export WALTZ_TEST_BIN
"$@"
