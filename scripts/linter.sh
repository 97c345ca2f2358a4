#!/usr/bin/env bash
# Runs a linter in its pinned version. It takes conda-forge's build if it can, because compiling takes minutes.
# golangci-lint must be built with a Go that is at least as new as the one in go.mod.
#
#   scripts/linter.sh golangci-lint|buf [ARGUMENT...]
set -euo pipefail

case ${1:-} in
golangci-lint) version=2.16.0 package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint ;;
buf) version=1.66.0 package=github.com/bufbuild/buf/cmd/buf ;;
*) echo "usage: $0 golangci-lint|buf [ARGUMENT...]" >&2; exit 2 ;;
esac

# golangci-lint caches findings by the content of a package, but with absolute paths. A second checkout would get
# the paths of the first, where the exclusions and the nolint comments no longer apply. So each has its own cache.
checkout=$(cd "$(dirname "$0")/.." && pwd -P | cksum | cut -d ' ' -f 1)
export GOLANGCI_LINT_CACHE=${GOLANGCI_LINT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/golangci-lint}/checkout-$checkout

if bin=$("$(dirname "$0")/get-conda.sh" "$1=$version"); then
	exec "$bin/$1" "${@:2}"
fi

echo "compiling $1 instead" >&2
exec go run "$package@v$version" "${@:2}"
