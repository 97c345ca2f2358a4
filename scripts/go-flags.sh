# shellcheck shell=bash
# .ci/run and make check source this file. They compile with the flags of scripts/dist.sh, so each package is
# compiled once, and once more for the race detector. Without paths in them, compiled packages also serve the
# temporary copies of earlier releases. Results of tests are never taken from the cache.
GOFLAGS="$(go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false -count=1"
export GOFLAGS CGO_ENABLED=0 GOGC=400
