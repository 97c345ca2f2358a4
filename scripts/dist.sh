#!/usr/bin/env bash
# Builds waltz and ledger without cgo, and packs them into dist/: an archive for each platform, a
# Debian package for each Linux, and checksums.txt. Each has the licenses of all that the programs
# link. The programs stay in dist/OS_ARCH.
#
#   scripts/dist.sh linux/amd64 windows/amd64
#   scripts/dist.sh -examples darwin/arm64      only checks that all examples compile
set -euo pipefail
cd "$(dirname "$0")/.."

# scripts/go-flags.sh and docs/install_test.go have the same flags, so all share the build cache.
build() { CGO_ENABLED=0 GOOS=${platform%/*} GOARCH=${platform#*/} go build -buildvcs=true -trimpath -gcflags=all=-dwarf=false -ldflags='-s -w' "$@"; }

if [ "${1:-}" = -examples ]; then
	for platform in "${@:2}"; do
		echo "compiling the examples for $platform"
		build ./examples/... ./waltz/waltztest
	done
	exit
fi

version=$(awk -F'"' '/^const Number/ {print $2}' internal/rpc/version/version.go)
rm -rf dist
go mod download
for platform in "$@"; do
	echo "building for $platform"
	folder=dist/${platform/\//_}
	build -o "$folder/" ./cmd/waltz ./examples/ledger
	name=waltz_${version}_${folder#dist/}
	format=tar.gz
	[ "${platform%/*}" != windows ] || format=zip
	programs=("$folder"/*)
	go run ./scripts/licenses "${programs[@]}" >"$folder/THIRD_PARTY_LICENSES"
	files=("$folder"/*)
	git archive --prefix="$name/" "${files[@]/#/--add-file=}" -o "dist/$name.$format" HEAD LICENSE README.md CHANGELOG.md
	if [ "${platform%/*}" = linux ]; then
		SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) ARCH=${platform#*/} VERSION=$version \
			go run -modfile=tools/nfpm/go.mod '-gcflags=github.com/...=-dwarf=false -l' github.com/goreleaser/nfpm/v2/cmd/nfpm \
			package --config packaging/nfpm.yaml --packager deb --target "dist/$name.deb" >/dev/null
	fi
done

cd dist
if command -v sha256sum >/dev/null; then sha256sum waltz_*; else shasum -a 256 waltz_*; fi >checksums.txt
printf 'dist/%s\n' waltz_* checksums.txt
