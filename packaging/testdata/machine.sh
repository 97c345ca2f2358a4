# machine.sh SCRATCH OLD.deb NEW.deb SCRIPT runs a script on an empty machine without a running
# systemd. It needs a mount namespace of its own, as it covers /etc, /usr, /var and /run.
set -euo pipefail
scratch=$1
script=$(cat "$4")
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
umask 022
[ "$(readlink /proc/self/ns/mnt)" != "$(readlink /proc/$PPID/ns/mnt)" ] || { echo "run this with unshare --mount" >&2; exit 1; }

mount -t tmpfs tmpfs "$scratch"
cp "$2" "$scratch/old.deb"
cp "$3" "$scratch/new.deb"
cd "$scratch"
mkdir -p upper/{bin,share/doc,lib/systemd/system} work etc/systemd/system var/{log,tmp,lib/dpkg/{info,updates}} run/lock
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group
touch etc/{shadow,gshadow,login.defs} var/lib/dpkg/status
mount -t overlay overlay -o lowerdir=/usr,upperdir=upper,workdir=work /usr
for folder in etc run var; do mount --no-mtab --no-canonicalize --bind $folder /$folder; done
export TMPDIR=/var/tmp

fail() { echo "FAILED: $*" >&2; exit 1; }
want() { [ "$1" = "$2" ] || fail "got '$1', want '$2'"; }
# As in an unattended upgrade, package fails if dpkg asks about a configuration file.
package() { dpkg --force-depends --refuse-confold --refuse-confdef --install "$1.deb" </dev/null; }
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
can() { as "$1" test "$2" "$3" || fail "$1: test $2 $3"; }
cannot() { as "$1" test ! "$2" "$3" || fail "$1: test ! $2 $3"; }

# files prints a unit and its drop-ins, in the order in which systemd reads them.
files() {
	cat "/etc/systemd/system/$1.service" 2>/dev/null || cat "/usr/lib/systemd/system/$1.service"
	cat "/etc/systemd/system/$1.service.d/"*.conf 2>/dev/null || true
}
setting() { files "$1" | sed -n "s/^$2=//p" | tail -n 1; }

# start makes the folder of a unit as systemd does, and demands that its user can write there.
start() {
	local user folder
	user=$(setting "$1" User)
	folder=/var/lib/$(setting "$1" StateDirectory)
	mkdir -p "$(dirname "$folder")"
	install -d -m 750 -o "$user" -g "$(setting "$1" Group)" "$folder"
	can "$user" -w "$folder"
}

# verify lets systemd check the units, where it is installed.
verify() {
	command -v systemd-analyze >/dev/null || return 0
	want "$(cd /usr/lib/systemd/system && systemd-analyze verify --man=no $(echo waltz*) 2>&1 | grep -i waltz || true)" ""
}

eval "$script"
