package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// lossReview reads the views of --db and --sink, and returns a function that prints what a loss
// means for each. A database that can't be read is an error, before anything is given up.
func (flags *healthFlags) lossReview(ctx context.Context, cmd *invocation) (retention.Review, error) {
	addresses := slices.Clone(flags.databases)
	for _, file := range flags.sinkFiles {
		s, err := readSink(file, sinkDefaults())
		if err != nil {
			return nil, fmt.Errorf("--sink: %w", err)
		}
		addresses = append(addresses, s.DB())
	}
	slices.Sort(addresses)
	views := map[string][]driver.Row{}
	for _, address := range slices.Compact(addresses) {
		if err := connectDB(ctx, cmd.stderr, address); err != nil {
			return nil, err
		}
		rows, err := viewdb.Rows(ctx, address)
		if err != nil {
			return nil, fmt.Errorf("find the views that the loss affects: %w", err)
		}
		for _, r := range rows {
			name := fmt.Sprintf("%s version %d in %s", oneLine(r.Name), r.Version, safeurl.Show(address))
			views[name] = append(views[name], r)
		}
	}
	return func(lost waltz.Holes) {
		if len(views) == 0 {
			warnf(cmd, "no view or service was checked: name their databases with --db or --sink, to see which ones the loss stops")
		}
		for _, name := range slices.Sorted(maps.Keys(views)) {
			var needed waltz.Holes
			for _, r := range views[name] {
				needed = append(needed, viewfit.Needs(r, lost)...)
			}
			if len(needed) > 0 {
				warnf(cmd, "%s stops, because it needs %s", name, needed)
			} else {
				warnf(cmd, "%s is past the loss and continues, but can't be rebuilt: keep copies of its database", name)
			}
		}
	}, nil
}
