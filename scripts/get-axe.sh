#!/usr/bin/env bash
# Prints the path of axe-core, which checks pages for accessibility. The first time, it fetches the
# package with npm, and unpacks the script into a cache folder.
set -euo pipefail

version=4.14.2
sum=e371a5d1ea99627ab4c1a55c4bcea983e309887f5e86d91472c28a56c84f4d5c

if [ "$(id -u)" -eq 0 ]; then cache=/var/cache; else cache=${XDG_CACHE_HOME:-$HOME/.cache}; fi
axe=$cache/waltz-axe-$version.js
if [ ! -f "$axe" ]; then
	mkdir -p "$cache"
	new=$(mktemp -d "$axe.XXXXXX")
	trap 'rm -rf "$new"' EXIT
	cd "$new"
	echo "fetching $axe" >&2
	npm pack --silent "axe-core@$version" >/dev/null
	echo "$sum  axe-core-$version.tgz" | sha256sum --check --quiet >&2
	tar xzf "axe-core-$version.tgz" package/axe.min.js
	mv package/axe.min.js "$axe"
fi
echo "$axe"
