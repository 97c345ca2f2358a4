package main

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestPartsCoverEveryPackage(t *testing.T) {
	testrun.NeedsBuildTools(t)
	testrun.Long(t)
	t.Chdir("../..")
	var out bytes.Buffer
	require.NoError(t, run(context.Background(), []string{"-list"}, &out))
	names := strings.Fields(out.String())
	require.Contains(t, names, "internal/base/ring", "a package without a long form is one part")
	require.Contains(t, names, "internal/test/sim.TestSchedules", "a package with a long form is split")
	require.NotContains(t, names, "internal/test/sim")
	require.NotContains(t, names, "internal/test/sim.TestMain")

	out.Reset()
	require.NoError(t, run(context.Background(), []string{"-list", "internal/test/sim"}, &out))
	require.Contains(t, out.String(), "internal/test/sim.TestSchedules\n")
	require.NotContains(t, out.String(), "storage")
	require.ErrorContains(t, run(context.Background(), []string{"-list", "nothing"}, &out), "no part")
}

func TestAFailedPartFailsTheRunButDoesNotStopIt(t *testing.T) {
	testrun.NeedsBuildTools(t)
	separateSubtests["a.TestBad"] = []string{"long"}
	defer delete(separateSubtests, "a.TestBad")
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("a", 0o755))
	for name, text := range map[string]string{
		"go.mod": "module example.com/m\ngo 1.27",
		"a/a_test.go": "package a // has a long form: testrun" + ".Soak\n" +
			`import ("os"; "testing")` + "\n" +
			`func TestBad(t *testing.T) { t.Run("long", func(t *testing.T) { if os.Getenv("WALTZ_SOAK") != "" { t.Fail() } }) }` + "\n" +
			`func TestGood(t *testing.T) { if _, err := os.Stat("a_test.go"); err != nil { t.Fail() } }`,
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}

	var out bytes.Buffer
	require.EqualError(t, run(t.Context(), nil, &out), "failed: a.TestBad/long")
	require.Regexp(t, `passed in \S+: a.TestGood`, out.String())
}
