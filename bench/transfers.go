package main

import (
	"context"
	"fmt"
	"io"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/transferbench"
)

// compareTransfers compares SQL with both ways to write a service with own SQL, and prints the medians. "waltz bench service" does more.
func (o options) compareTransfers(ctx context.Context, stdout, stderr io.Writer) error {
	var rows []string
	for _, name := range []string{"spread", "crowded", "hot", "single"} {
		r, err := transferbench.Run(ctx, transferbench.Options{
			Database: o.db, Dir: o.dir, Duration: o.duration, Rounds: o.count,
			Progress: func(round string) { fmt.Fprintf(stderr, "%s: %s\n", name, round) },
		}, transferbench.Cases[name], transferbench.Changes, transferbench.Updates)
		if err != nil {
			return err
		}
		row := fmt.Sprintf("%s\t%.0f\t%.1f\t", name, r[transferbench.SQL].PerSec, bench.Millis(r[transferbench.SQL].P99))
		for _, f := range []transferbench.Figures{r[transferbench.Changes], r[transferbench.Updates]} {
			row += fmt.Sprintf("%.0f\t%.1f\t%.2f\t", f.PerSec, bench.Millis(f.P99), f.PerSec/r[transferbench.SQL].PerSec)
		}
		rows = append(rows, row)
	}
	return printTable(stdout, "transfers\tSQL /s\tp99 ms\tChanges /s\tp99 ms\tratio\tUpdates /s\tp99 ms\tratio\t", rows)
}
