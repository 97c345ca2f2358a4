#!/usr/bin/env bash
# Prints the folder with the programs of a package from conda-forge, such as postgresql=18. The
# first time, it installs the package into a cache folder, with micromamba, mamba or conda.
set -euo pipefail
package=${1:?usage: get-conda.sh NAME=VERSION}

# If the tests run as root, a server runs as another user, who can't read root's home.
if [ "$(id -u)" -eq 0 ]; then cache=/var/cache; else cache=${XDG_CACHE_HOME:-$HOME/.cache}; fi
dir=$cache/waltz-${package//[^[:alnum:].]/-}
if [ ! -e "$dir/complete" ]; then
	conda=$(command -v micromamba || command -v mamba || command -v conda) ||
		{ echo "$package needs micromamba, mamba or conda, and none is in PATH" >&2; exit 1; }
	echo "fetching $package into $dir" >&2
	rm -rf "$dir"
	"$conda" create --yes --quiet --prefix "$dir" --override-channels --channel conda-forge "$package" >&2
	touch "$dir/complete"
fi
echo "$dir/bin"
