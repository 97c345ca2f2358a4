#!/usr/bin/env bash
# Runs make check: what a release must pass beside .ci/run. It remembers which parts have passed for
# the commit, unless there are uncommitted changes. A failed part does not stop the others.
#
#   scripts/check.sh            the parts that have not passed yet
#   scripts/check.sh long       the same, for the parts of one suite
#   scripts/check.sh long-2     this part, even if it has passed
#   scripts/check.sh list       prints the parts that have not passed, and runs nothing
set -euo pipefail
cd "$(dirname "$0")/.."

# A part is a suite of scripts/suite.sh, or a numbered shard of one. Each should take under 30 minutes
# on two slow cores. To split a suite further, raise its last number.
parts=(quick long-{1..2} compat alerts browser regions s3 broker mysql-{1..2} race-{1..4} dist-{1..3} units arm64 arm64_short windows newest mysql9-{1..2} postgresql18-{1..2} stress-{1..8})
seconds_max=1800

# clean_commit prints the commit that is checked out, or nothing if there are uncommitted changes.
clean_commit() { [ -n "$(git status --porcelain)" ] || git rev-parse HEAD; }

commit=$(clean_commit)
passed=bin/passed-check/${commit:-none}

remember() {
	[ -n "$commit" ] || return 0
	[ "$(clean_commit)" = "$commit" ] || return 0 # the code has changed while the part ran
	mkdir -p "$passed"
	touch "$passed/$1"
}

# pending prints those of these parts that have not passed.
pending() {
	local part
	for part in "$@"; do [ -e "$passed/$part" ] || echo "$part"; done
}

shards_of() { printf '%s\n' "${parts[@]}" | grep -e "^$1-"; }

# choose prints the parts that the arguments ask for.
choose() {
	local name shards
	[ $# -gt 0 ] || pending "${parts[@]}"
	for name in "$@"; do
		if [[ " ${parts[*]} " == *" $name "* ]]; then
			echo "$name"
		elif shards=$(shards_of "$name"); then
			# shellcheck disable=SC2086 # the list is split into words
			pending $shards
		else
			echo "there is no part $name: want list, or some of ${parts[*]}" >&2
			return 2
		fi
	done
}

run() {
	local suite=${1%-*} shard=1/1
	[ "$suite" = "$1" ] || shard=${1##*-}/$(shards_of "$suite" | grep -c .)
	SHARD=$shard scripts/timed.sh "$1" scripts/suite.sh "$suite"
}

if [ "$*" = list ]; then
	pending "${parts[@]}"
	exit
fi

chosen=$(choose "$@")
source scripts/go-flags.sh
trap 'exit 130' INT

code=0
results=()
for part in $chosen; do
	echo "== $part"
	began=$SECONDS
	result=passed
	if run "$part"; then
		remember "$part"
	else
		code=$?
		result=FAILED
		rm -f "$passed/$part"
	fi

	took=$((SECONDS - began))
	results+=("$part $result in $took s")
	[ "$took" -lt "$seconds_max" ] || results+=("$part took too long: split its suite in $0")
done

left=$(pending "${parts[@]}" | xargs)
if [ -z "$commit" ]; then
	results+=("nothing is remembered, because there are uncommitted changes")
elif [ -n "$left" ]; then
	results+=("not yet passed for ${commit:0:8}: $left")
else
	results+=("all parts have passed for ${commit:0:8}")
fi
printf '== %s\n' "${results[@]}"
exit "$code"
