package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/trimmedlog"
)

func TestReadingALogThatDiscards(t *testing.T) {
	t.Parallel()
	address, _ := trimmedlog.New(t)
	log := func(line string) (stdout, stderr string, code int) {
		return runHere(strings.Fields("log " + line + " --log " + address))
	}
	for line, want := range map[string]int{"export": 6, "export --to 5": 2, "read --output json": 6, "tail --from 4 --count 2 --output json": 2} {
		stdout, stderr, code := log(line)
		require.Zero(t, code, stderr)
		require.Equal(t, want, strings.Count(stdout, `"time"`), line)
	}
	for line, want := range map[string]string{
		"hwm --output json":               `{"partitions":2,"high_water_marks":[9,-1],"firsts":[4,0],"local_starts":[4,0]}`,
		"hwm --output json --partition 0": `{"partition":0,"high_water_mark":9,"first":4,"local_start":4}`,
		"hwm --output json --partition 1": `{"partition":1,"high_water_mark":-1}`,
	} {
		stdout, _, _ := log(line)
		require.JSONEq(t, want, stdout)
	}
	for _, line := range []string{"read --from 3", "read --to 3", "export --from 0", "tail --from 3", "at 3h"} {
		_, stderr, code := log(line)
		require.Equal(t, 1, code, line)
		require.Contains(t, stderr, "partition 0 begins with transaction 4", line)
	}
}
