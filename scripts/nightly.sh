#!/usr/bin/env bash
# Runs the parts of make nightly, or only those in the arguments. Each part can run alone, and a
# failed part does not stop the others. .github/workflows/ci.yml runs them as jobs.
#
#   newest      the README's service, with the newest versions of all dependencies
#   mysql       MySQL 8.4 instead of MariaDB
#   versions    MySQL 9 and PostgreSQL 18
#   dist        the archives and packages of all platforms
#   s3          backups on SeaweedFS, with the race detector
#   race        all tests but the long ones and those that mount, with the race detector
#   long-N      the long tests and longer forms of a quarter of the packages, with the race detector
set -euo pipefail
cd "$(dirname "$0")/.."
parts=(newest mysql versions dist s3 race long-1 long-2 long-3 long-4)

run() {
	case $1 in
	newest | mysql | versions) scripts/check.sh "$1" ;;
	dist) make check-dist ;;
	s3) RACE=1 scripts/check.sh s3 ;;
	race) TMPDIR=${TMPDIR:-/tmp} make test-all LONG=0 RACE=1 ;;
	long-*) RACE=1 SHARD=${1#long-}/4 scripts/check.sh long ;;
	esac
}

[ $# -gt 0 ] || set -- "${parts[@]}"
for part in "$@"; do
	[[ " ${parts[*]} " == *" $part "* ]] || { echo "there is no part $part: want some of ${parts[*]}" >&2; exit 2; }
done

code=0
results=()
for part in "$@"; do
	echo "== $part"
	began=$SECONDS
	result=passed
	run "$part" || { code=$?; result=FAILED; }
	results+=("$part $result in $((SECONDS - began)) s")
done
printf '== %s\n' "${results[@]}"
exit "$code"
