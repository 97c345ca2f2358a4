//go:build linux

package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// mockGH keeps one release in the folder $GITHUB. Its upload is interrupted while the file outage exists.
const mockGH = `#!/usr/bin/env bash
set -eu
case "$1 $2" in
"release view") cat "$GITHUB/release/is-draft" ;;
"release delete") rm -r "$GITHUB/release" ;;
"release create")
	git -C "$GITHUB/origin" rev-parse --verify "refs/tags/$3"
	mkdir "$GITHUB/release" "$GITHUB/release/files"
	cat >"$GITHUB/release/notes"
	echo true >"$GITHUB/release/is-draft"
	[ ! -e "$GITHUB/outage" ]
	for word; do [[ $word != dist/* ]] || cp "$word" "$GITHUB/release/files"; done
	echo false >"$GITHUB/release/is-draft"
	;;
*) exit 2 ;;
esac
`

const changelog = `# Changelog

## %s

**Rollback:** Possible, [with limits](docs/operating/upgrading.md#beside).

### Do this

- A step.

## 0.8.0 (2027-01-04)

An older summary.
`

// project is a small repository with scripts/release.sh. Its origin and its releases are in the folder github.
type project struct {
	*testing.T
	clone, github string
}

func newProject(t *testing.T) *project {
	testrun.NeedsBuildTools(t)
	t.Parallel()
	p := &project{T: t, clone: t.TempDir(), github: t.TempDir()}
	require.NoError(t, os.WriteFile(filepath.Join(p.github, "gh"), []byte(mockGH), 0o644))

	// A child process makes the executable, because a file that this process has written may still be
	// open in a parallel test's fork, and would then be busy.
	p.must(`cd "$GITHUB" && mkdir bin && install gh bin/gh && git init --bare origin`)
	p.must(`git init --initial-branch main && git remote add origin "$GITHUB/origin"`)
	p.write("scripts/release.sh", read(t, "../scripts/release.sh"))
	p.write(".gitignore", "/dist/\n")
	return p
}

// try runs a command in the clone, without the user's configuration of Git, and without a network.
func (p *project) try(command string) (stdout, stderr string, _ error) {
	var logged strings.Builder
	cmd := exec.CommandContext(p.Context(), "bash", "-c", command)
	cmd.Dir = p.clone
	cmd.Stderr = &logged
	cmd.Env = []string{
		"PATH=" + filepath.Join(p.github, "bin") + ":" + os.Getenv("PATH"), "GITHUB=" + p.github,
		"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=file",
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com",
	}
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), logged.String(), err
}

func (p *project) must(command string) string {
	p.Helper()
	stdout, stderr, err := p.try(command)
	require.NoError(p, err, "%s: %s", command, stderr)
	return stdout
}

func (p *project) release(command string) string {
	p.Helper()
	return p.must("bash scripts/release.sh " + command)
}

func (p *project) refuses(command, reason string) {
	p.Helper()
	_, stderr, err := p.try("bash scripts/release.sh " + command)
	require.Error(p, err)
	require.Contains(p, stderr, reason)
}

func (p *project) write(file, text string) {
	file = filepath.Join(p.clone, file)
	require.NoError(p, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(p, os.WriteFile(file, []byte(text), 0o644))
}

// commit pushes a commit with a version and a heading in the changelog, and returns its hash.
func (p *project) commit(version, heading string) string {
	p.write("internal/rpc/version/version.go", fmt.Sprintf("const Number = %q\n", version))
	p.write("CHANGELOG.md", fmt.Sprintf(changelog, heading))
	p.must("git add --all && git commit --allow-empty --message change && git push origin main")
	return p.must("git rev-parse HEAD")
}

// dist leaves files with the names that make dist gives them.
func (p *project) dist(version string) {
	p.must("rm -rf dist")
	p.write("dist/linux_amd64/waltz", "program")
	p.write("dist/waltz_"+version+"_linux_amd64.deb", "package")
	p.write("dist/waltz_"+version+"_linux_amd64.tar.gz", "archive")
	p.must("cd dist && sha256sum waltz_* >checksums.txt")
}

// tags returns the tags of origin, with their commits.
func (p *project) tags() []string {
	return strings.Fields(p.must(`git -C "$GITHUB/origin" tag --format '%(refname:short)=%(*objectname)'`))
}

func (p *project) requirePublished(commit string) {
	p.Helper()
	require.Equal(p, []string{"v0.9.0=" + commit}, p.tags())
	require.Equal(p, "false", p.must(`cat "$GITHUB/release/is-draft"`))
	require.Equal(p, "checksums.txt\nwaltz_0.9.0_linux_amd64.deb\nwaltz_0.9.0_linux_amd64.tar.gz", p.must(`ls "$GITHUB/release/files"`))
}

func TestAVersionWithASuffixIsNotReleased(t *testing.T) {
	p := newProject(t)
	p.commit("0.9.0-dev", "0.9.0 (unreleased)")
	p.dist("0.9.0-dev")

	require.Empty(t, p.release("prepare"))
	p.refuses("publish", "HEAD lacks the tag")

	require.Empty(t, p.must("git tag"))
	require.Empty(t, p.tags())
}

func TestAReleaseGetsItsTagFilesAndNotes(t *testing.T) {
	p := newProject(t)
	commit := p.commit("0.9.0", "0.9.0 (2027-01-06)")

	require.Equal(t, "v0.9.0", p.release("prepare"))
	require.Empty(t, p.tags(), "the build may still fail")
	p.dist("0.9.0")
	p.release("publish")

	p.requirePublished(commit)
	require.Equal(t, `**Rollback:** Possible, [with limits](https://github.com/waltz-log/waltz/blob/v0.9.0/docs/operating/upgrading.md#beside).

Before you upgrade, read *Do this* in the [changelog](https://github.com/waltz-log/waltz/blob/v0.9.0/CHANGELOG.md).`,
		p.must(`cat "$GITHUB/release/notes"`))
}

func TestAnInterruptedReleaseContinuesAndAPublishedOneStays(t *testing.T) {
	p := newProject(t)
	commit := p.commit("0.9.0", "0.9.0 (2027-01-06)")
	p.release("prepare")
	p.dist("0.9.0")
	p.must(`touch "$GITHUB/outage"`)
	_, _, err := p.try("bash scripts/release.sh publish")
	require.Error(t, err)

	p.must(`rm "$GITHUB/outage"`)
	require.Equal(t, "v0.9.0", p.release("prepare"))
	p.release("publish")
	p.requirePublished(commit)

	p.must(`touch "$GITHUB/outage"`)
	p.release("publish")
	p.requirePublished(commit)
}

func TestASecondCommitWithAReleasedVersionIsRefused(t *testing.T) {
	p := newProject(t)
	released := p.commit("0.9.0", "0.9.0 (2027-01-06)")
	p.release("prepare")
	p.dist("0.9.0")
	p.release("publish")
	p.commit("0.9.0", "0.9.0 (2027-01-06)")

	p.refuses("prepare", "add the suffix -dev")
	p.refuses("publish", "HEAD lacks the tag")

	p.requirePublished(released)
}

func TestAnIncompleteReleaseGetsNoTag(t *testing.T) {
	p := newProject(t)

	p.commit("0.9", "0.9 (2027-01-06)")
	p.refuses("prepare", "want a version such as 1.2.3")
	p.commit("0.9.0", "0.9.0 (unreleased)")
	p.refuses("prepare", "CHANGELOG.md has no date for 0.9.0")
	p.write("CHANGELOG.md", fmt.Sprintf(changelog, "0.9.0 (2027-01-06)"))
	p.refuses("prepare", "the work tree has changes")

	p.commit("0.9.0", "0.9.0 (2027-01-06)")
	p.release("prepare")
	p.refuses("publish", "dist/checksums.txt is missing")
	p.dist("0.9.0-dev")
	p.refuses("publish", "files of another version")
	p.dist("0.9.0")
	p.write("dist/waltz_0.9.0_linux_amd64.deb", "damaged")
	p.refuses("publish", "dist differs from its checksums")

	require.Empty(t, p.tags())
}

func TestEarlierReleasesAreTaggedOnlyAfterANewerOne(t *testing.T) {
	p := newProject(t)
	first := p.commit("0.8.0", "0.8.0")
	second := p.commit("0.9.0", "0.9.0")
	table := fmt.Sprintf("| 0.9.0 | %.8s | 5 |\n| 0.8.0 | %.7s | 5 |\n", second, first)
	p.write("docs/operating/upgrading.md", "| 0.10.0 | the tag `v0.10.0` | 5 |\n"+table)
	newest := p.commit("0.10.0", "0.10.0 (2027-01-06)")
	p.release("prepare")

	p.refuses("tag-earlier", "publish a newer release first")
	require.Empty(t, p.tags())

	p.dist("0.10.0")
	p.release("publish")
	p.release("tag-earlier")
	want := []string{"v0.10.0=" + newest, "v0.8.0=" + first, "v0.9.0=" + second}
	require.Equal(t, want, p.tags())

	// The table also gets the commits of the releases that have a tag.
	p.write("docs/operating/upgrading.md", fmt.Sprintf("| 0.10.0 | %.8s | 5 |\n", newest)+table)
	p.release("tag-earlier")
	require.Equal(t, want, p.tags())

	p.write("docs/operating/upgrading.md", fmt.Sprintf("| 0.8.0 | %.8s | 5 |\n", second))
	p.refuses("tag-earlier", "v0.8.0 is the commit "+first)
	require.Equal(t, want, p.tags())
}
