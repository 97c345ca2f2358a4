package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/transferbench"
)

// compareTransfers compares SQL with both ways to write a service with own SQL, and prints the medians. "waltz bench service" does more.
func (o options) compareTransfers(ctx context.Context, stdout, stderr io.Writer) error {
	r, err := transferbench.Run(ctx, transferbench.Options{
		Database: o.db, Dir: o.dir, Duration: o.duration, Rounds: o.count,
		Cases:    []string{"spread", "crowded", "hot", "single"},
		States:   map[transferbench.State][]int{transferbench.Young: {1}},
		Ways:     []transferbench.Way{transferbench.Changes, transferbench.Updates},
		Progress: func(line string) { fmt.Fprintln(stderr, line) },
	})
	if err != nil {
		return err
	}
	var rows []string
	for ways := range slices.Chunk(r.Rows, 2) {
		row := fmt.Sprintf("%s\t%.0f\t%.1f\t", ways[0].Case, ways[0].SQL.PerSec, bench.Millis(ways[0].SQL.P99))
		for _, w := range ways {
			row += fmt.Sprintf("%.0f\t%.1f\t%.2f\t", w.Service.PerSec, bench.Millis(w.Service.P99), w.Service.PerSec/w.SQL.PerSec)
		}
		rows = append(rows, row)
	}
	return printTable(stdout, "transfers\tSQL /s\tp99 ms\tChanges /s\tp99 ms\tratio\tUpdates /s\tp99 ms\tratio\t", rows)
}
