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
			func (S) large() { testrun.Also(testrun.OnPostgreSQL) }
			func (S) Kill() { testrun.Also(testrun.OnPostgreSQL) }`),
		"a/a_test.go": source(`
			func TestInCI() { t.Run("", func() { testrun.Also(testrun.OnMySQLInCI) }) }
			func TestSuite() { shared.Run() }
			func TestMethod() { s.Kill() }
			func TestLong() { testrun.Long(t) }
			func BenchmarkMarked() { testrun.Also(testrun.OnPostgreSQL) }`),
		"b/b_test.go": source(`
			func TestMain() { testrun.Also(testrun.OnMySQL) }
			func TestOne() { testrun.Also(testrun.OnPostgreSQL) }
			func FuzzTwo() {}`),
	}
	for steps, want := range map[string]string{
		"OnPostgreSQL":        "./a TestMethod\n./a TestSuite\n./b TestOne\n",
		"OnMySQL":             "./b FuzzTwo\n./b TestOne\n./a TestInCI\n",
		"OnMySQL OnMySQLInCI": "./a TestInCI\n./b FuzzTwo\n./b TestOne\n",
	} {
		var out strings.Builder
		require.NoError(t, run(root, strings.Fields(steps), &out))
		require.Equal(t, want, out.String())
	}
	require.EqualError(t, run(root, []string{"OnMysql"}, io.Discard), "no test uses testrun.OnMysql")
}

func TestAMarkThatWouldNotRunIsAnError(t *testing.T) {
	for want, root := range map[string]fstest.MapFS{
		".ServeHTTP in a": {"a/a_test.go": source(`func (h) ServeHTTP() { testrun.Also(testrun.OnMySQL) }; func TestA() {}`)},
		"TestA in a/b":    {"a/go.mod": {}, "a/b/b_test.go": source(`func TestA() { testrun.Also(testrun.OnMySQL) }`)},
	} {
		require.ErrorContains(t, run(root, []string{"OnMySQL"}, io.Discard), want+" asks for the step OnMySQL")
	}
}

func TestEveryMarkOfTheProjectHasATest(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(os.DirFS("../.."), []string{"OnMySQL", "OnPostgreSQL"}, &out))
	require.Contains(t, out.String(), "./applier/mysql TestGuarantees\n")
}
