# shellcheck shell=bash
# The Makefile and the scripts source this file, so that each package is compiled once for the demo, the tests, the
# linter and the Debian package. With -trimpath, a copy of the source in another folder uses that build cache, too.
if [[ ${GOFLAGS:-} != *-dwarf=false* ]]; then
	GOFLAGS="$(go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false"
fi
export GOFLAGS CGO_ENABLED=0

# The compiler and the tests have small heaps, which the default would collect all the time. The soak measures
# time and memory, so it runs as users do.
[ -n "${WALTZ_SOAK:-}" ] || export GOGC=${GOGC:-400}
