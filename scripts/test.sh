#!/usr/bin/env bash
# Runs go test with any further arguments. RACE=1 turns on the race detector. Without it, the tests
# share the build cache of make build. If the first argument is -compile, it only fills that cache.
set -euo pipefail
source "$(dirname "$0")/go-flags.sh"

# No test may use this machine's credentials for S3, or ask its sources for some.
unset "${!AWS_@}"
export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null

# The soak measures time and memory, so it runs as users do.
if [ -z "${WALTZ_SOAK:-}" ]; then
	# The tests create, sync and drop many databases and logs, which is faster in memory. A killed
	# process finds the same files there as on a disk. The longer forms keep their logs on the disk.
	free_kib=$(df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 {print $4}' || true)
	if [ "${free_kib:-0}" -ge $((6 << 20)) ]; then
		export WALTZ_TEST_SERVERS_DIR=${WALTZ_TEST_SERVERS_DIR:-/dev/shm}
		if [ -z "${WALTZ_CHECK:-}" ] && ! grep -qs ' /dev/shm .*noexec' /proc/mounts; then
			export TMPDIR=${TMPDIR:-/dev/shm}
		fi
	fi
fi

# Go's own checks of the source (vet) are left to make lint, which has them all. Many tests wait
# for servers and processes, so more packages and tests run at once than there are cores. The race
# detector makes them several times slower, which leaves less room.
cores=$(getconf _NPROCESSORS_ONLN)
go=(go)
flags=()

case ${RACE:-0} in
0)
	at_once=(-p $((cores + 3)) -parallel $((cores + 1)))
	[ -z "${WALTZ_TEST_QUICK:-}" ] || at_once=(-p $((cores + 1))) # without servers, few tests wait
	[ -z "${WALTZ_CHECK:-}" ] || at_once=(-p "$cores") # with more, the longer forms miss the product's own timeouts
	;;
1)
	at_once=(-p $((cores + 2)))
	export CGO_ENABLED=1

	# With the race detector, each process sleeps for a second before it ends, to see races of
	# goroutines that are still running. The tests start a thousand processes.
	export GORACE="atexit_sleep_ms=10 ${GORACE:-}"

	# SQLite is C that was translated to Go. The race detector would watch each of its memory
	# accesses, which more than doubles the time of all tests that use it, and finds nothing in
	# it. So SQLite is built without, and so are Go's parser and type checker, with which
	# internal/test/archtest reads the source. SQLite's flag is last, because testrun.BuildFlags sees only that.
	# The linker may take any package's copy of generic code, such as that of sync.Map. So their atomic operations must
	# stay calls, which the race detector sees.
	unwatched='-race=false -d=ssa/intrinsics/off'
	flags=(-race -gcflags=go/{types,parser,scanner}"=$unwatched" "-gcflags=modernc.org/...=$unwatched -dwarf=false")

	# In those packages, size-specialized allocation of small objects does not tell the race detector. It would
	# then take a new object for the one that had the address before, and report races that don't exist.
	go=(env "GOEXPERIMENT=${GOEXPERIMENT:-},nosizespecializedmalloc" go)
	;;
*) echo "RACE is $RACE: want 1 or 0" >&2; exit 2 ;;
esac

[ "${1:-}" != -compile ] || exec "${go[@]}" list -export -test "${flags[@]}" "${@:2}" >/dev/null

# What the packages of this run share. Database servers read it as other users.
WALTZ_TEST_RUN_DIR=$(mktemp -d "${WALTZ_TEST_SERVERS_DIR:-${TMPDIR:-/tmp}}/waltz-run-XXXXXX")
export WALTZ_TEST_RUN_DIR
trap 'rm -rf "$WALTZ_TEST_RUN_DIR"' EXIT
chmod 755 "$WALTZ_TEST_RUN_DIR"

# Go's test cache ignores files outside the module. So the tests that start such a program read this
# variable, and run again after an upgrade.
installed=(/usr/lib/postgresql/*/bin/postgres /usr/sbin/{mariadbd,pgbouncer,nginx} /usr/share/java/zookeeper.jar)
installed+=("${WALTZ_TEST_MYSQLD:-}" "${WALTZ_TEST_POSTGRES_BIN:-}/postgres")
for name in postgres mariadbd pgbouncer nginx java node python3 curl; do installed+=("$(command -v "$name" || true)"); done
WALTZ_TEST_INSTALLED=$({ LC_ALL=C ls -ilnL "${installed[@]}" 2>/dev/null || true; } | cksum)
WALTZ_TEST_BIN_SUM=$([ -z "${WALTZ_TEST_BIN:-}" ] || cksum "$WALTZ_TEST_BIN"/{waltz,ledger} 2>/dev/null || true)
export WALTZ_TEST_INSTALLED WALTZ_TEST_BIN_SUM

"${go[@]}" test -vet=off "${at_once[@]}" ${flags[@]+"${flags[@]}"} "$@"
