package testrun

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeSuite notes what it was asked to run, and fails if that is the value of FAILING.
const fakeSuite = `#!/bin/sh
echo "$1 $SHARD" >>bin/ran
[ "$1 $SHARD" != "$FAILING" ]
`

func TestCheckRunsWhatHasNotPassedForTheCommit(t *testing.T) {
	Long(t)
	NeedsBuildTools(t)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir+"/scripts", os.DirFS("../../../scripts")))
	t.Chdir(dir)
	write(t, "scripts/suite.sh", fakeSuite)
	write(t, ".gitignore", "/bin/\n")
	const commit = "git add . && git -c user.name=a -c user.email=a@example.com commit -qm change"
	outputOf(t, "git init -q && "+commit)

	check := func(command string) (ran, printed string) {
		write(t, "bin/ran", "")
		printed = outputOf(t, command+"; echo exit $?")
		return outputOf(t, "cat bin/ran"), printed
	}
	all := outputOf(t, "scripts/check.sh list")

	ran, printed := check("FAILING='long 2/2' scripts/check.sh")
	require.Equal(t, strings.Count(all, "\n"), strings.Count(ran, "\n"), "a failure does not stop the other parts")
	require.Regexp(t, `not yet passed for \w+: long-2\nexit 1\n$`, printed)

	ran, printed = check("scripts/check.sh long")
	require.Equal(t, "long 2/2\n", ran)
	require.Regexp(t, `all parts have passed for \w+\nexit 0\n$`, printed)

	check("FAILING='s3 1/1' scripts/check.sh s3")
	require.Equal(t, "s3\n", outputOf(t, "scripts/check.sh list"), "a later failure counts")

	ran, printed = check("scripts/check.sh s3 lnog")
	require.Empty(t, ran)
	require.Regexp(t, `^there is no part lnog: .*\nexit 2\n$`, printed)

	write(t, "edited", "")
	check("scripts/check.sh s3")
	require.Equal(t, all, outputOf(t, "scripts/check.sh list"), "with uncommitted changes")
	require.Equal(t, all, outputOf(t, commit+" && scripts/check.sh list"), "for another commit")
}

func TestShardsHaveEachLineOnce(t *testing.T) {
	NeedsBuildTools(t)

	out := outputOf(t, "for n in 1 2 3; do seq 7 | SHARD=$n/3 ../../../scripts/shard.sh | xargs; done")

	require.Equal(t, "1 4 7\n2 5\n3 6\n", out)
}
