#!/usr/bin/env bash
# Runs make test over the whole project. Further arguments are for go test.
#
#   scripts/test-tier.sh quick [FLAG...]      a plain make test
#   scripts/test-tier.sh all [FLAG...]        make test ALL=1, with the variables LONG and SHARD
#
# shellcheck disable=SC2086 # lists of packages are split into words
set -euo pipefail
cd "$(dirname "$0")/.."

# The tests of these packages mostly need servers, or run whole programs, simulations or benchmarks, so make test
# does not even link them. In the other packages, a test is skipped when it asks for what make test lacks.
only_in_all=(
	./internal/capture/{capturer,pgsource} ./sinks/internal/{captured,crosscheck,sourcetypes,translate}
	./pglog ./internal/pglog/... ./metadata/zk ./internal/sql/pgdial ./internal/sqldb
	./internal/test/{contexts/...,dbtest,deploys,e2e/...,failover,fairness,forwarding,hosted,losttail,nginxtest,publishing}
	./cmd/waltz/... ./internal/gateway/... ./internal/ops/... ./internal/servicestate/fixednames ./sinks/internal/binding
	./bench ./internal/lab/... ./scripts/... ./applier/internal/sim ./internal/test/sim/...
	./examples/{cinema,legacy,payments,privacy,tpcc}/...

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

# essential prints the tests that each change runs even if they are long: the README's commands, the
# failover drill of its service, and all that catch a mutant.
essential() {
	printf '%s\n' TestCommands TestNoSeatIsSoldTwiceWithTheLogInPostgreSQL
	grep -v '^#' scripts/mutants/mutants.tsv | cut -f 3 | sort -u
}

# with_tests prints those of the packages that have tests.
with_tests() { go list -e -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@"; }

quick() {
	local wanted left_packages left_tests code=0
	wanted=$(packages "${only_in_all[@]}")
	# go test would also compile the packages without tests, many of which are whole programs.
	wanted=$(with_tests $wanted)
	WALTZ_TEST_BIN=$(scripts/test-programs.sh)
	export WALTZ_TEST_BIN

	# The tag leaves out the few test files for which Go would compile many packages a second time.
	export WALTZ_TEST_QUICK=1 WALTZ_SKIP_LONG=1
	scripts/timed.sh "make test" scripts/test.sh -tags quick "$@" $wanted || code=$?

	left_packages=$(($(with_tests "${only_in_all[@]}" | wc -l) + 1)) # and the module applier/sqltools
	left_tests=$(go run ./scripts/testreport left "$WALTZ_TEST_RESULTS")
	echo "== left to make test ALL=1 and make check: $left_packages packages, such as services and commands, and $left_tests tests that are long or need servers"
	return "$code"
}

all() {
	local wanted code=0
	wanted=$(packages | scripts/shard.sh)
	WALTZ_TEST_BIN=$(scripts/test-programs.sh)
	export WALTZ_TEST_BIN

	export WALTZ_TEST_QUICK='' WALTZ_SKIP_LONG=1 WALTZ_KEEP_LONG=''
	case ${LONG:-} in
	'') WALTZ_KEEP_LONG=$(essential) ;;
	1) WALTZ_SKIP_LONG= ;;
	esac

	scripts/test.sh "$@" $wanted || code=$?
	(cd applier/sqltools && ../../scripts/test.sh "$@" .) || code=$?

	# No test may fall between this run and make check.
	go run ./scripts/findtests Long | go run ./scripts/testreport complete "$WALTZ_TEST_RESULTS" || code=$?
	return "$code"
}

[[ ${1:-} =~ ^(quick|all)$ ]] || { echo "usage: $0 quick|all [FLAG...]" >&2; exit 2; }
if [ -z "${WALTZ_TEST_RESULTS:-}" ]; then
	WALTZ_TEST_RESULTS=$(mktemp)
	trap 'rm -f "$WALTZ_TEST_RESULTS"' EXIT
fi
export WALTZ_TEST_RESULTS
"$@"
