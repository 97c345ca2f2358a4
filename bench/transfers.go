package main

import (
	"context"
	"fmt"
	"io"

	"github.com/waltz-log/waltz/internal/bench"
	"github.com/waltz-log/waltz/internal/bench/transferbench"
)

// compareTransfers runs the cases of package transferbench, and prints their medians.
func (o options) compareTransfers(ctx context.Context, stdout, stderr io.Writer) error {
	var rows []string
	for _, c := range []transferbench.Case{
		{Callers: 64, Accounts: 10_000},
		{Callers: 64, Accounts: 100},
		{Callers: 64, Accounts: 10_000, Busy: true},
		{Callers: 1, Accounts: 10_000},
	} {
		name := fmt.Sprintf("callers %d, accounts %d", c.Callers, c.Accounts)
		if c.Busy {
			name += ", one pays all"
		}
		r, err := transferbench.Run(ctx, transferbench.Options{
			Database: o.db, Dir: o.dir, Duration: o.duration, Rounds: o.count,
			Progress: func(round string) { fmt.Fprintf(stderr, "%s: %s\n", name, round) },
		}, c)
		if err != nil {
			return err
		}
		row := fmt.Sprintf("%s\t%.0f\t%.1f\t", name, r.SQL.PerSec, bench.Millis(r.SQL.P99))
		for _, f := range []transferbench.Figures{r.Changes, r.Updates} {
			row += fmt.Sprintf("%.0f\t%.1f\t%.2f\t", f.PerSec, bench.Millis(f.P99), f.PerSec/r.SQL.PerSec)
		}
		rows = append(rows, row)
	}
	return printTable(stdout, "transfers\tSQL /s\tp99 ms\tChanges /s\tp99 ms\tratio\tUpdates /s\tp99 ms\tratio\t", rows)
}
