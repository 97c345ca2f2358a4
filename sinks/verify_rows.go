package sinks

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// comparison compares the rows of the tables with those from the log.
type comparison struct {
	*verifier
	replay  *tables.Replay
	results map[*rules.View]*Verified
	one     map[*rules.View]uint64 // a sample has one of so many keys
	unknown map[uint64]bool        // hashes of keys whose rows have values from a row outside the sample
}

// compare returns a result for each table.
func (v *verifier) compare(ctx context.Context) ([]Verified, error) {
	c := &comparison{verifier: v, results: map[*rules.View]*Verified{}, one: map[*rules.View]uint64{}, unknown: map[uint64]bool{}}
	c.replay = tables.NewReplay(v.layout, v.bytesMax)
	defer c.replay.Close()
	out := make([]Verified, len(v.sink.rules.Views))
	for i, view := range v.sink.rules.Views {
		out[i], c.results[view] = Verified{Check: "table " + view.Table, Wrong: []string{}}, &out[i]
		if err := c.chooseSample(ctx, view); err != nil {
			return nil, err
		}
	}
	if err := c.readLog(ctx); err != nil {
		return nil, err
	}
	for _, view := range v.sink.rules.Views {
		if err := c.compareTable(ctx, view); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// chooseSample decides how many rows of a table are compared.
func (v *comparison) chooseSample(ctx context.Context, view *rules.View) error {
	if v.options.Sample <= 0 {
		return nil
	}
	var rows int
	query := v.layout.Bind(v.schema, "SELECT count(*) FROM "+v.layout.Dialect.Quote(view.Table), false)
	if err := v.tx.QueryRowContext(ctx, query).Scan(&rows); err != nil {
		return fmt.Errorf("count the rows of table %s: %w", view.Table, err)
	}
	if one := rows / v.options.Sample; one > 1 {
		v.one[view], v.results[view].SampleOf = uint64(one), rows
	}
	return nil
}

// chosen reports whether the key of a row is compared.
func (v *comparison) chosen(view *rules.View, cells []rules.Value) bool {
	one, sample := v.one[view]
	if !sample {
		return true
	}
	hash := v.replay.Hash(view, cells)
	return hash%one == 0 && !v.unknown[hash]
}

// readLog reads the log up to the marks.
func (v *comparison) readLog(ctx context.Context) error {
	e := v.sink.rules.Evaluator()
	for p, end := range v.marks {
		start := waltz.ID(v.start[p])
		if end <= start {
			continue
		}
		voids, err := void.From(ctx, v.client, waltz.Partition(p), start+1)
		if err != nil {
			return err
		}

		o := waltz.SubscribeOptions{Partition: waltz.Partition(p), From: start + 1, Headers: headersOf(v.sink.rules)}
		for b, err := range logscan.Batches(ctx, v.client, o, end, 1000) {
			if err != nil {
				return err
			}
			if err := v.add(e, slices.DeleteFunc(b.Transactions, func(c waltz.Committed) bool { return voids.Hides(&c) }), end); err != nil {
				return err
			}
			v.options.Progress(fmt.Sprintf("partition %d: %d of %d transactions read", p, min(b.HighWaterMark, end)-start, end-start))
		}
	}
	for view, result := range v.results {
		result.Note = e.Unseen(view)
	}
	return nil
}

func (v *comparison) add(e *rules.Evaluator, all []waltz.Committed, end waltz.ID) error {
	for _, c := range all {
		if c.ID > end || c.Skipped {
			continue
		}
		v.tally.Observe(&c)
		if v.missing[c.Partition][c.ID] {
			continue
		}
		from := tables.Origin{Partition: int32(c.Partition), ID: int64(c.ID), Time: c.Time.UnixMicro()}
		changes, err := e.Changes(asTransaction(c))
		if err != nil {
			return from.Failed(err)
		}
		for i := range changes {
			if err := v.addChange(from, &changes[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// addChange gives a change to the replay if it concerns the sample.
func (v *comparison) addChange(from tables.Origin, c *rules.Change) error {
	switch {
	case c.Op() == rules.Truncate:
	case !v.chosen(c.View, c.Cells):
		return nil
	case c.From != nil && !v.chosen(c.View, c.From):
		v.unknown[v.replay.Hash(c.View, c.Cells)] = true
		c = new(c.Deletion(c.Cells))
	}
	return v.replay.Add(from, c)
}

// compareTable compares the chosen rows of a table with the replay.
func (v *comparison) compareTable(ctx context.Context, view *rules.View) error {
	stored := func(each func(rowdiff.Row) error) error {
		return sqltable.Standard(v.tx).Query(ctx, v.layout.SelectUnsorted(view), nil, func(rows sqltable.Scanner) error {
			return tables.EachRow(view, rows, func(cells []rules.Value) error {
				if !v.chosen(view, cells) {
					return nil
				}
				return each(cells)
			})
		})
	}
	progress := func(rows int) {
		v.options.Progress(fmt.Sprintf("table %s: %d rows of both sides read", view.Table, rows))
	}

	result, rows, err := v.replay.Compare(ctx, view, stored, progress)
	if err != nil {
		return fmt.Errorf("compare table %s: %w", view.Table, err)
	}
	v.results[view].Rows = int(rows + result.Missing)
	v.results[view].Wrong = result.Lines()
	return nil
}
