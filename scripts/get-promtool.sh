#!/usr/bin/env bash
# Prints the path of Prometheus's promtool. If there is none in PATH, this script unpacks Debian's
# into a cache folder. It installs nothing, starts no service and does not need root.
set -euo pipefail

if command -v promtool; then exit 0; fi

if [ "$(id -u)" -eq 0 ]; then cache=/var/cache; else cache=${XDG_CACHE_HOME:-$HOME/.cache}; fi
promtool=$cache/waltz-promtool
if [ ! -x "$promtool" ]; then
	command -v apt-get >/dev/null || { echo "there is no promtool and no apt-get" >&2; exit 1; }
	mkdir -p "$cache"
	new=$(mktemp -d "$promtool.XXXXXX")
	trap 'rm -rf "$new"' EXIT
	mkdir -p "$new/lists/partial"
	cd "$new"
	apt() { apt-get -qq -o Dir::State::lists="$new/lists" -o Dir::Cache="$new" -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1 "$@" >&2; }
	echo "fetching $promtool" >&2
	apt update
	apt download promtool 2>/dev/null || apt download prometheus # up to Debian 12, it has no package of its own
	dpkg -x ./*.deb root
	mv root/usr/bin/promtool "$promtool"
fi
echo "$promtool"
