#!/usr/bin/env bash
# For go test -exec: runs a test program without the tests that have already passed. A -skip flag of
# go test would also hit tests of the same name in other packages. DIR is from "testreport done".
#
#   scripts/skip-done.sh DIR PROGRAM [FLAG...]
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd -P)
package=$(pwd -P)
pattern=$1/${package#"$root"/}/skip
shift

[ -f "$pattern" ] || exec "$@"
exec "$@" "-test.skip=$(<"$pattern")"
