package servicediff

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

const (
	pageRows     = 500      // that are looked up with one query
	sortBytesMax = 32 << 20 // rows beyond that go to temporary files
)

// reader calls each with some rows of a table.
type reader func(in *sqltable.Table, db sqltable.Conn, each func(rowdiff.Row) error) error

// scan compares all rows, and postpones those that have changed between the marks.
func (c *comparison) scan(ctx context.Context, t *Table) error {
	t.unscanned = t.followed && slices.ContainsFunc(t.kinds, func(h waltz.Header) bool { return c.between[h] })
	if t.unscanned {
		t.Unsettled = 1 // at least the row that has changed
		return nil
	}

	return c.compare(ctx, t, func(in *sqltable.Table, db sqltable.Conn, each func(rowdiff.Row) error) error {
		return db.Query(ctx, "SELECT "+in.Texts()+" FROM "+in.Dialect.Quote(in.Name), nil, func(rows sqltable.Scanner) error {
			return in.EachRow(rows, schema.ParseValue, func(row rowdiff.Row) error {
				if !c.hasChanged(t, row) {
					return each(row)
				}
				t.postponed[t.keyOf(row)] = slices.Clone(row[:in.Keys])
				return nil
			})
		})
	})
}

// recheck compares the postponed rows that have not changed between the present marks.
func (c *comparison) recheck(ctx context.Context, t *Table) error {
	if t.unscanned {
		return c.scan(ctx, t)
	}

	keys := slices.DeleteFunc(slices.Collect(maps.Values(t.postponed)), func(key rowdiff.Row) bool { return c.hasChanged(t, key) })
	maps.DeleteFunc(t.postponed, func(_ string, key rowdiff.Row) bool { return !c.hasChanged(t, key) })
	return c.compare(ctx, t, func(in *sqltable.Table, db sqltable.Conn, each func(rowdiff.Row) error) error {
		for page := range slices.Chunk(keys, pageRows) {
			if err := in.Load(ctx, db, page, each); err != nil {
				return err
			}
		}
		return nil
	})
}

// hasChanged reports whether a transaction between the marks has locked a row. A followed table has no locks, and is
// read only if it has not changed.
func (c *comparison) hasChanged(t *Table, row rowdiff.Row) bool {
	lock := waltz.LockName(t.Name)
	return !t.followed && (c.changed[lock.Text(t.keyOf(row)).Hash()] || c.changed[lock.Int(row[0].Int).Hash()]) // the key's Go type chooses one
}

func (t *Table) keyOf(row rowdiff.Row) string {
	return rowkey.Text(t.in[0].Columns[:t.in[0].Keys], row)
}

// compare compares the rows that read gives for each side. The differences have no values but keys.
func (c *comparison) compare(ctx context.Context, t *Table, read reader) error {
	stream := func(side int) rowdiff.Stream {
		t.in[side].Dialect = c.sides[side].db.Dialect
		return func(each func(rowdiff.Row) error) error {
			return read(&t.in[side], sqltable.Standard(c.sides[side].tx), each)
		}
	}
	both := rowdiff.Comparison{
		Columns: t.in[0].Columns, Keys: t.in[0].Keys, Equal: t.sameJSON, BytesMax: membudget.Fit(sortBytesMax),
		Progress: func(rows int) { c.Progress(fmt.Sprintf("%+q: %d rows of both sides read", t.Name, rows)) },
	}

	rows, err := both.Compare(ctx, stream(0), stream(1), func(d rowdiff.Difference) { c.add(t, d) })
	if err != nil {
		return fmt.Errorf("compare %s: %w", t.Name, err)
	}
	t.Rows += int(rows)
	t.Unsettled = len(t.postponed)
	return nil
}

// sameJSON reports whether a column has JSON with the same value in both rows.
func (t *Table) sameJSON(column int, a, b rowdiff.Row) bool {
	isJSON := t.in[0].Columns[column].Type.Kind == schema.JSON
	return isJSON && rowdiff.SameJSON(a[column].Text, b[column].Text, func(x, y json.Number) bool { return x == y })
}

// add counts a difference. Nobody knows which side is right, so a row that only one has is missing in the other.
func (c *comparison) add(t *Table, d rowdiff.Difference) {
	switch d.Problem {
	case rowdiff.Missing:
		t.Rows++ // the first side's rows don't include it
		d.Problem, d.Columns = "missing in "+c.sides[0].name, t.Columns
	case rowdiff.Surplus:
		d.Problem, d.Columns = "missing in "+c.sides[1].name, t.Columns
	}

	t.differing = xslices.AppendNew(t.differing, d.Columns...)
	t.Different++
	if t.Different <= rowdiff.ExamplesMax {
		t.Examples[d.Key] = d.String()
	}
}
