package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Every mutant is in the table exactly once, and has a patch that fits the code. Whether
// the tests catch it is checked by make mutants.
func TestPatchesFitTheCode(t *testing.T) {
	t.Chdir("../..")
	mutants, err := read(table, parse, nil)
	require.NoError(t, err)
	listed := map[string]bool{}
	for _, m := range mutants {
		require.False(t, listed[m.name], "%s lists %s twice", table, m.name)
		listed[m.name] = true
		if _, _, err := planted(m.name, false); err != nil {
			t.Errorf("%v\nto fit it to the changed code: go run ./scripts/mutants -refresh %s", err, m.name)
		}
	}
	files, err := filepath.Glob(patchFile("*"))
	require.NoError(t, err)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".patch")
		require.True(t, listed[name], "%s is not in %s", file, table)
	}
	simulated, err := read(simTable, parseSim, nil)
	require.NoError(t, err)
	for _, m := range simulated {
		require.True(t, listed[m.name], "%s lists %s, which %s does not", simTable, m.name, table)
	}
}

// A row with spaces instead of tabs is an error. Otherwise its mutant would never run.
func TestMalformedRow(t *testing.T) {
	file := filepath.Join(t.TempDir(), "mutants.tsv")
	require.NoError(t, os.WriteFile(file, []byte("# comment\n\na\tstorage\tTestA\tI1\nb storage TestB I2\n"), 0o600))
	_, err := read(file, parse, nil)
	require.ErrorContains(t, err, "b storage TestB I2")
}

const patch = `diff --git a/x b/x
--- a/x
+++ b/x
@@ -1,3 +1,3 @@ func
 one
-two
+2
 three
`

func TestPatchesIgnoreLineNumbers(t *testing.T) {
	hunks, err := parsePatch(patch)
	require.NoError(t, err)
	require.Len(t, hunks, 1)
	h := &hunks[0]

	got, err := h.apply(strings.Split("zero one two one two three four", " "), false)
	require.NoError(t, err)
	require.Equal(t, "zero one two one 2 three four", strings.Join(got, " "))

	_, err = h.apply(strings.Split("one two three one two three", " "), false)
	require.ErrorContains(t, err, "2 places")
	_, err = h.apply(strings.Split("one two 3", " "), false)
	require.ErrorContains(t, err, "0 places")

	// Context lines that have changed are ignored, as long as only one place fits.
	got, err = h.apply(strings.Split("one two 3", " "), true)
	require.NoError(t, err)
	require.Equal(t, "one 2 3", strings.Join(got, " "))
	_, err = h.apply(strings.Split("one two 3 one two", " "), true)
	require.Error(t, err)

	_, err = parsePatch("nothing here")
	require.Error(t, err)
}

func TestRefresh(t *testing.T) {
	testrun.NeedsBuildTools(t)
	t.Chdir(t.TempDir())
	require.NoError(t, write(".", map[string]string{"x": "zero\none\ntwo\nthree\n", patchFile("bug"): "--- a/x\n+++ b/x\n@@ -9,9 +9,9 @@\n ONE\n-two\n+2\n three\n"}))
	require.NoError(t, refresh("bug"))
	text, err := os.ReadFile(patchFile("bug"))
	require.NoError(t, err)
	require.Equal(t, "--- a/x\n+++ b/x\n@@ -2,3 +2,3 @@ zero\n one\n-two\n+2\n three\n", string(text))
}

func TestOnlyAFailingTestCatches(t *testing.T) {
	require.True(t, died([]byte("--- FAIL: TestX (0.00s)")))
	require.True(t, died([]byte("panic: boom")))
	require.False(t, died([]byte("panic: test timed out after 50s")))
	require.False(t, died([]byte("flag provided but not defined")))
}

func TestFinding(t *testing.T) {
	simulator := func(script string) ([]string, error) {
		output, err := exec.Command("sh", "-c", script).CombinedOutput()
		return finding(output, err)
	}
	found, err := simulator("echo 'sim: seed 17, 18 schedules: P1: record 3 is gone'; echo more; exit 1")
	require.NoError(t, err)
	require.Equal(t, []string{"17", "18", "P1: record 3 is gone"}, found)

	found, err = simulator("echo clean: 18 schedules")
	require.NoError(t, err)
	require.Nil(t, found)

	_, err = simulator("kill -9 $$")
	require.ErrorContains(t, err, "was killed")
	_, err = simulator("echo no such flag; exit 2")
	require.ErrorContains(t, err, "no such flag")
}
