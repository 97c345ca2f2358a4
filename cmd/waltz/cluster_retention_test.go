package main

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestClusterRetention(t *testing.T) {
	testrun.Long(t)
	testscript.Run(t, testscript.Params{
		Dir:   "testdata/retention",
		Setup: setUp,
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"up": up, "halt": halt, "until": until, "exits": exits, "freeport": freePort, "waltz": succeeds,
			"fill": fillLog, "trimmed": untilTrimmed,
		},
	})
}

// fillLog appends 40 transactions of 64 KiB to partition 0: fill LOG
func fillLog(ts *testscript.TestScript, _ bool, args []string) {
	for range 40 {
		succeeds(ts, false, []string{"log", "append", "--log", args[0], strings.Repeat("x", 64<<10)})
	}
}

// untilTrimmed waits until the local start of partition 0 is at least an ID: trimmed SERVER ID
func untilTrimmed(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.ParseInt(args[1], 10, 64)
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), untilMax)
	defer cancel()
	ts.Check(process.Until(ctx, nil, func(context.Context) error {
		out, stderr, _ := runHere([]string{"cluster", "retention", "--server", args[0], "--output", "json"})
		var report retentionReport
		if json.Unmarshal([]byte(out), &report) != nil || int64(report.Partitions[0].LocalStart) < want {
			return errors.New(out + stderr)
		}
		return nil
	}))
}
