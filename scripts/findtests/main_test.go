package main

import (
	"io"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func source(text string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte(`package p; import ("` + module + testrun + `"; shared "` + module + `suite");` + text)}
}

func TestFindsTestsByWhatTheyUse(t *testing.T) {
	root := fstest.MapFS{
		"suite/suite.go": source(`
			func Run() { each(table) }
			var table = []func(){S.large}
			func (S) large() { testrun.Size[int](1, 2, 3) }
			func (S) Kill() { testrun.Short() }`),
		"a/a_test.go": source(`
			func TestLong() { t.Run("", func() { testrun.Long(t) }) }
			func TestInCI() { testrun.Also(testrun.OnMySQLInCI) }
			func TestSuite() { shared.Run() }
			func TestMethod() { s.Kill() }
			func TestSlices() { testrun.Size([]int{1}, []int{2}, nil) }
			func TestShort() { t.Run(testrun.Size(1, 1, 9), testrun.Soak(), testrun.ProgramFlags()) }
			func BenchmarkSized() { testrun.Size(1, 2, 3) }`),
		"b/b_test.go": source(`
			func TestMain() { testrun.Also(testrun.OnMySQL) }
			func TestOne() { testrun.Also(testrun.InCheck) }
			func FuzzTwo() {}`),
	}
	for steps, want := range map[string]string{
		"InCheck":             "./a TestLong\n./a TestMethod\n./a TestSlices\n./a TestSuite\n./b TestOne\n",
		"Long":                "./a TestLong\n",
		"OnMySQL":             "./b FuzzTwo\n./b TestOne\n./a TestInCI\n",
		"OnMySQL OnMySQLInCI": "./a TestInCI\n./b FuzzTwo\n./b TestOne\n",
	} {
		var out strings.Builder
		require.NoError(t, run(root, strings.Fields(steps), &out))
		require.Equal(t, want, out.String())
	}
	require.EqualError(t, run(root, []string{"OnMysql"}, io.Discard), "no test uses testrun.OnMysql")
}

func TestALongFormThatWouldNotRunIsAnError(t *testing.T) {
	for want, root := range map[string]fstest.MapFS{
		".ServeHTTP in a": {"a/a_test.go": source(`func (h) ServeHTTP() { testrun.Short() }; func TestA() {}`)},
		"TestA in a/b":    {"a/go.mod": {}, "a/b/b_test.go": source(`func TestA() { testrun.Long(t) }`)},
	} {
		require.ErrorContains(t, run(root, []string{"InCheck"}, io.Discard), want+" asks for the step InCheck")
	}
}

func TestEveryLongFormOfTheProjectHasATest(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(os.DirFS("../.."), []string{"InCheck", "OnMySQL", "OnPostgreSQL", "WithRace"}, &out))
	require.Contains(t, out.String(), " TestTorture")
	require.Contains(t, out.String(), "./"+testrun+" TestNeedsDecideWhatIsSkipped\n")
}
