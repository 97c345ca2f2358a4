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

# These test benchmarks and simulators, or have only long tests. So only LONG=1 links them.
only_in_long=(./bench ./internal/lab/... ./examples/tpcc/...)

# The tests of these packages mostly need servers, or run whole programs, simulations or benchmarks, so make test
# does not even link them. In the other packages, a test is skipped when it asks for what make test lacks.
only_in_all=(
	./internal/capture/{capturer,pgsource} ./sinks/internal/{captured,crosscheck,sourcetypes,translate}
	./pglog ./internal/pglog/... ./metadata/zk ./internal/sql/pgdial ./internal/sqldb
	./internal/test/{compat/...,contexts/...,dbtest,deploys,e2e/...,failover,fairness,forwarding,hosted,losttail,nginxtest,publishing}
	./cmd/waltz/... ./internal/gateway/... ./internal/ops/... ./internal/servicestate/fixednames ./sinks/internal/binding
	./scripts/... ./applier/internal/sim ./internal/test/sim/...
	./examples/{cinema,legacy,payments,privacy}/...

	# The tests of services take as long as all of make test. It has their parts, and examples/seats.
	./applier/service ./applier/service/personal
	# Each of these compiles or links the whole framework once more, for a few tests.
	./applier/service/internal/{deciding/portable,deploying/deploy} ./applier/{metrics,tracing}
	./app ./internal/backup/... ./examples/{bank,billing,transfers} ./internal/test/{longlog,overload,reads}
)

# These take longest, so they start first.
longest=(./cmd/waltz ./sinks ./applier/service ./internal/test/e2e ./docs ./internal/test/hosted ./applier/mysql ./applier/postgres ./examples/ledger)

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
	(cd applier/sqltools && ../../scripts/test.sh "$@" .) || code=$?
	return "$code"
}

[[ ${1:-} =~ ^(quick|all)$ ]] || { echo "usage: $0 quick|all [FLAG...]" >&2; exit 2; }
WALTZ_TEST_BIN=$(scripts/test-programs.sh)
export WALTZ_TEST_BIN
"$@"
