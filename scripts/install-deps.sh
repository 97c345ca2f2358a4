#!/usr/bin/env bash
# Installs the programs that the tests need: a C compiler (for the race detector),
# PostgreSQL, PgBouncer, MariaDB, ZooKeeper, nginx, Python and curl. If it can't install them, it
# says what to install. It only checks for Node, because Debian's is too old.
# With the argument quick or demo, it installs only what make test and make demo-cluster need: PostgreSQL, MariaDB and ZooKeeper.
# With the argument browser, it also installs Chromium, for the tests of pages.
# With the argument broker, it also installs NATS.
# With the argument arm64, it also installs qemu-user. With windows, it also installs debootstrap, for scripts/get-wine.sh.
# With the argument units, it also installs systemd, for systemd-analyze.
#
# The tests start their own servers, on free ports and in temporary folders. So this script
# starts and enables no services, and services that are running go on.
set -euo pipefail

fail() {
	printf '%s\n' "$@" >&2
	exit 1
}

need=()                                   # Debian packages to install
have_postgres() { compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || command -v postgres >/dev/null; }
have_compiler() { command -v "${CC:-gcc}" >/dev/null || command -v cc >/dev/null; }
have_pgbouncer() { [ -x /usr/sbin/pgbouncer ] || command -v pgbouncer >/dev/null; }
have_mariadb() { command -v mariadbd >/dev/null || [ -x /usr/sbin/mariadbd ]; }
have_nginx() { [ -x /usr/sbin/nginx ] || command -v nginx >/dev/null; }
have_node() { node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null; }
have_zookeeper() { [ -f /usr/share/java/zookeeper.jar ] && command -v java >/dev/null; }

have_postgres || need+=(postgresql)
have_mariadb || need+=(mariadb-server)
have_zookeeper || need+=(zookeeper)
case ${1:-} in
quick) [ "${RACE:-0}" != 1 ] || have_compiler || need+=(gcc libc6-dev) ;;
demo) ;;
*)
	have_compiler || need+=(gcc libc6-dev)
	have_pgbouncer || need+=(pgbouncer)
	have_nginx || need+=(nginx)
	python3 -c 'import sqlite3, http.client' 2>/dev/null || need+=(python3)
	have_node || echo "A few tests need Node 26 or later in PATH, and Debian's package is older. Install it from nodejs.org or conda-forge." >&2
	command -v curl >/dev/null || need+=(curl)
	command -v sqlite3 >/dev/null || need+=(sqlite3)
	;;
esac
if [ "${1:-}" = browser ]; then
	command -v chromium >/dev/null && command -v chromedriver >/dev/null || need+=(chromium chromium-driver fonts-dejavu-core)
fi
if [ "${1:-}" = broker ]; then
	[ -x /usr/sbin/nats-server ] || command -v nats-server >/dev/null || need+=(nats-server)
fi
if [ "${1:-}" = arm64 ]; then
	command -v qemu-aarch64 >/dev/null || need+=(qemu-user)
fi
if [ "${1:-}" = windows ]; then
	command -v debootstrap >/dev/null || need+=(debootstrap)
fi
if [ "${1:-}" = units ]; then
	command -v systemd-analyze >/dev/null || need+=(systemd)
fi
[ ${#need[@]} -gt 0 ] || exit 0

# Ubuntu has no such packages, only a snap.
if [[ " ${need[*]} " == *" chromium "* ]] && ! grep -qx 'ID=debian' /etc/os-release 2>/dev/null; then
	fail "The tests of the console need chromium and chromedriver in PATH. Install them, then run this again."
fi

command -v apt-get >/dev/null || fail \
	"The tests need, and this system has no apt-get to install it with: ${need[*]}" \
	"make test and make demo-cluster need the programs of PostgreSQL and MariaDB, and ZooKeeper 3.8 with Java" \
	"(zookeeper.jar in /usr/share/java). The other tests also need a C compiler, Python 3, Node 26, curl, nginx and PgBouncer." \
	"Install them, then run this again."

as_root=()
if [ "$(id -u)" -ne 0 ]; then
	sudo -n true 2>/dev/null || fail \
		"The tests need packages that are not installed. Run this, then try again:" \
		"  sudo apt-get update && sudo apt-get install --no-install-recommends ${need[*]}"
	as_root=(sudo -n)
fi

# While packages are being installed, policy-rc.d forbids them to start, stop or restart any
# service. If the system has a policy-rc.d of its own, it is put back afterwards.
policy=/usr/sbin/policy-rc.d
saved=$(mktemp -u "$policy.waltz.XXXXXX")
restore() {
	"${as_root[@]}" rm -f "$policy"
	if [ -e "$saved" ]; then "${as_root[@]}" mv "$saved" "$policy"; fi
}
[ ! -e "$policy" ] || "${as_root[@]}" mv "$policy" "$saved"
trap restore EXIT
printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
"${as_root[@]}" chmod +x "$policy"

echo "installing for the tests: ${need[*]}"
"${as_root[@]}" apt-get -q update
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l \
	apt-get -q install -y --no-install-recommends "${need[@]}"

# A newly installed service would start at the next boot.
if [ -d /run/systemd/system ]; then
	for package in "${need[@]}"; do
		case $package in
		postgresql) "${as_root[@]}" systemctl disable postgresql.service ;;
		pgbouncer) "${as_root[@]}" systemctl disable pgbouncer.service ;;
		nginx) "${as_root[@]}" systemctl disable nginx.service ;;
		nats-server) "${as_root[@]}" systemctl disable nats-server.service ;;
		mariadb-server) "${as_root[@]}" systemctl disable mariadb.service ;;
		esac
	done
fi
