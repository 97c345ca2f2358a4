#!/usr/bin/env bash
# Tags and publishes releases. .github/workflows/release.yml runs it, and docs/internals/releasing.md
# has the whole procedure. Each command can be repeated after a failure, and none moves a tag.
#
#   scripts/release.sh prepare        tags HEAD in this clone and prints the tag, unless the version has a suffix
#   scripts/release.sh publish        pushes that tag to origin, and attaches the files of make dist (needs gh)
#   scripts/release.sh tag-earlier    pushes tags for the releases that are known only by their commits
set -euo pipefail
cd "$(dirname "$0")/.."

repository=https://github.com/waltz-log/waltz
version_file=internal/rpc/version/version.go
version=$(awk -F'"' '/^const Number/ {print $2}' $version_file)
tag=v$version

fail() {
	echo "$0: $*" >&2
	exit 1
}

# commit_of prints the commit of a tag or of an abbreviated hash, or nothing if this clone lacks it.
commit_of() { git rev-parse --quiet --verify "$1^{commit}" || true; }

# create_tag gives a commit a tag in this clone, unless the commit has it already.
create_tag() {
	local name=$1 commit=$2 remedy=$3 tagged
	tagged=$(commit_of "refs/tags/$name")
	if [ -z "$tagged" ]; then
		git tag --annotate --message "Waltz ${name#v}" "$name" "$commit"
	elif [ "$tagged" != "$commit" ]; then
		fail "$name is the commit $tagged, and not $commit: $remedy"
	fi
}

# notes prints the opening lines of this version's section in the changelog, with links that work anywhere.
notes() {
	awk -v version="$version" '/^#/ {inside = ($1 == "##" && $2 == version); next} inside' CHANGELOG.md |
		sed "s|](docs/|]($repository/blob/$tag/docs/|g"
	echo "Before you upgrade, read *Do this* in the [changelog]($repository/blob/$tag/CHANGELOG.md)."
}

# The tag comes before the build, because Go records it in the programs as the module's version.
prepare() {
	if [[ $version == *-* ]]; then
		echo "$version has a suffix, so there is nothing to release" >&2
		return
	fi

	[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || fail "Number in $version_file is \"$version\": want a version such as 1.2.3"
	[ -z "$(git status --porcelain)" ] || fail "the work tree has changes: commit or remove them"
	grep -qE "^## ${version//./\\.} \([0-9]{4}-[0-9]{2}-[0-9]{2}\)$" CHANGELOG.md ||
		fail "CHANGELOG.md has no date for $version: write its heading as \"## $version (YYYY-MM-DD)\""

	create_tag "$tag" "$(commit_of HEAD)" "raise Number in $version_file, and add the suffix -dev"
	echo "$tag"
}

publish() {
	local files is_draft
	[ "$(commit_of "refs/tags/$tag")" = "$(commit_of HEAD)" ] || fail "HEAD lacks the tag $tag: run $0 prepare"

	# Go's module proxy remembers a tag forever, so the files are checked before the tag is pushed.
	[ -s dist/checksums.txt ] || fail "dist/checksums.txt is missing: run make dist"
	if grep -qvF "  waltz_${version}_" dist/checksums.txt; then
		fail "dist has files of another version than $version: run make dist"
	fi
	(cd dist && sha256sum --check --quiet checksums.txt) || fail "dist differs from its checksums: run make dist"
	mapfile -t files < <(awk '{print "dist/" $2}' dist/checksums.txt)

	git push origin "refs/tags/$tag"

	# gh keeps a release a draft until it has all files, so a draft is the rest of an interrupted run.
	is_draft=$(gh release view "$tag" --json isDraft --jq .isDraft) || is_draft=
	case $is_draft in
	false)
		echo "$tag is published already" >&2
		return
		;;
	true) gh release delete "$tag" --yes ;;
	esac
	notes | gh release create "$tag" --verify-tag --title "Waltz $version" --notes-file - "${files[@]}" dist/checksums.txt
}

tag_earlier() {
	local table=docs/operating/upgrading.md releases published number hash commit names=()
	releases=$(sed -nE 's/^\| ([0-9]+\.[0-9]+\.[0-9]+) \| ([0-9a-f]{7,40}) \|.*/\1 \2/p' $table)
	[ -n "$releases" ] || fail "$table lists no release with a commit"

	# Without a newer tag, @latest would mean one of these releases, which the manual does not describe.
	published=$(git ls-remote --tags --refs origin | sed -nE 's|.*refs/tags/v([0-9]+\.[0-9]+\.[0-9]+)$|\1|p')
	if [ "$(highest "$releases" "$published")" != "$(highest "$published")" ]; then
		fail "origin has no tag after v$(highest "$releases"): publish a newer release first"
	fi

	git fetch --tags origin
	while read -r number hash; do
		commit=$(commit_of "$hash")
		[ -n "$commit" ] || fail "this clone lacks the commit $hash of $number: run git fetch --unshallow"
		GIT_COMMITTER_DATE=$(git log -1 --format=%cI "$commit") create_tag "v$number" "$commit" "compare the tag with $table"
		names+=("refs/tags/v$number")
	done <<<"$releases"
	git push --atomic origin "${names[@]}"
}

# highest prints the highest of the version numbers that begin the lines of its arguments.
highest() { printf '%s\n' "$@" | cut -d ' ' -f 1 | sort -V | tail -n 1; }

case "$*" in
prepare) prepare ;;
publish) publish ;;
tag-earlier) tag_earlier ;;
*)
	echo "usage: $0 prepare|publish|tag-earlier" >&2
	exit 2
	;;
esac
