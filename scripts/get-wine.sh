#!/usr/bin/env bash
# Prints a folder with the commands wine and wineserver of Debian 13. The first time, it installs them into a cache
# folder with debootstrap. The Wine 8 of Debian 12 can't start Go programs, which need bcryptprimitives.dll.
#
# The commands need root, because they run in that folder with chroot. Of this machine's files, they see only TMPDIR.
set -euo pipefail
dir=/var/cache/waltz-wine-trixie
[ "$(id -u)" -eq 0 ] || { echo "the tests under Wine need root, for debootstrap and chroot" >&2; exit 1; }

if [ ! -e "$dir/complete" ]; then
	echo "fetching Wine into $dir" >&2
	rm -rf "$dir"
	unshare --mount debootstrap --variant=minbase --include=wine,wine64 trixie "$dir/root" >&2
	touch "$dir/complete"
fi

# The mounts exist only in the namespace of one command, and end with it.
mkdir -p "$dir/bin" "$dir/root/run/user/0" # as after a login; Wine keeps its socket there
cat >"$dir/bin/wine" <<'END'
#!/bin/sh
exec unshare --mount sh -ec '
	mount --bind /proc "$0/proc"
	mount --bind --mkdir "$TMPDIR" "$0$TMPDIR"
	exec unshare --root="$0" --wd="$PWD" "$@"' "${0%/bin/*}/root" "/usr/bin/${0##*/}" "$@"
END
chmod +x "$dir/bin/wine"
ln -sf wine "$dir/bin/wineserver"
echo "$dir/bin"
