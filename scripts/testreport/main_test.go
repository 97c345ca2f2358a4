package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// recorded records events, which are written as action|package|test|output.
func recorded(t *testing.T, lines ...string) (all results, printed string) {
	var in, out, file bytes.Buffer
	for _, line := range lines {
		fields := strings.Split(line+"||", "|")
		e := event{Action: fields[0], Package: module + fields[1], Test: fields[2], Output: fields[3] + "\n"}
		require.NoError(t, json.NewEncoder(&in).Encode(e))
	}

	require.NoError(t, record(&in, &out, &file, "plain"))
	all, err := readResults(&file)
	require.NoError(t, err)
	return all, out.String()
}

// quickRun has skipped a subtest of a.TestViews, while b.TestViews has passed.
func quickRun(t *testing.T) results {
	all, _ := recorded(t,
		"output|a|TestViews/postgresql|    a_test.go:9: "+testrun.LeftPrefix+"needs PostgreSQL",
		"skip|a|TestViews/postgresql", "pass|a|TestViews/sqlite", "pass|a|TestViews", "pass|a|TestPure", "pass|a",
		"pass|b|TestViews", "pass|b",
		"fail|c|TestBad", "pass|c|TestGood", "fail|c",
	)
	return all
}

func TestLeftTestsAreCounted(t *testing.T) {
	require.Equal(t, 1, quickRun(t).countLeft())
}

func TestASkipIsAnErrorUnlessAnotherRunHasTheTest(t *testing.T) {
	require.ErrorContains(t, quickRun(t).checkComplete([]string{"./b TestViews"}), "a.TestViews was skipped (needs PostgreSQL)")
	require.NoError(t, quickRun(t).checkComplete([]string{"./a TestViews"}))
}

func TestOnlyFailuresArePrintedInFull(t *testing.T) {
	_, printed := recorded(t,
		"build-output|||x.go:1: syntax error",
		"output|a||PASS", "output|a||ok a", "pass|a",
		"output|b|TestBad|=== RUN TestBad", "output|b|TestBad|why", "output|b|TestBad|--- FAIL: TestBad", "fail|b|TestBad",
		"output|b|TestStuck|waiting",
		"output|b|TestGood|noise", "pass|b|TestGood", "output|b|TestGood|panic: boom",
		"output|b||FAIL b", "fail|b",
	)

	require.Equal(t, `x.go:1: syntax error
ok a
--- FAIL: TestBad
why
--- FAIL: TestStuck (did not end)
waiting
panic: boom
FAIL b
`, printed)
}
