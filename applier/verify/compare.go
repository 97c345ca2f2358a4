package verify

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// sortBytesMax limits the memory for the rows of a table.
const sortBytesMax = 64 << 20

// compare compares one table of the live snapshot with the scratch database.
func (v *verification) compare(ctx context.Context, live, scratch sqltable.Handle, t table) (Table, error) {
	out := Table{Name: t.title, Differences: []string{}}
	columns, err := v.catalog(live).Columns(ctx, t.live.Schema, t.live.Name)
	if err != nil {
		return out, err
	}
	if len(columns) == 0 {
		out.Differences = append(out.Differences, "the live database lacks this table")
		return out, nil
	}
	for _, name := range t.columns {
		if !slices.ContainsFunc(columns, func(c sqlcatalog.Column) bool { return c.Name == name }) {
			out.Differences = append(out.Differences, "the live table lacks the column "+name)
			return out, nil
		}
	}
	for _, c := range columns {
		if !slices.Contains(t.columns, c.Name) {
			out.Unchecked = append(out.Unchecked, c.Name)
		}
	}

	others := slices.DeleteFunc(slices.Clone(t.columns), func(name string) bool { return slices.Contains(t.key, name) })
	names := slices.Concat(t.key, others)
	c := rowdiff.Comparison{
		Columns: xslices.Map(names, func(name string) sqltable.Column { return sqltable.Column{Name: name} }),
		Keys:    len(t.key), ShowValues: true, BytesMax: membudget.Fit(sortBytesMax),
	}

	var result rowdiff.Result
	out.Rows, err = c.Compare(ctx, v.rows(ctx, live, t.live, names), v.rows(ctx, scratch, t.scratch, names), result.Add)
	out.Missing, out.Surplus, out.Different = result.Missing, result.Surplus, result.Different
	out.Differences = result.Lines()
	return out, err
}

// rows reads some columns of a table. Their types are unknown, so each value becomes its literal.
func (v *verification) rows(ctx context.Context, db sqltable.Handle, name sqlcatalog.TableName, columns []string) rowdiff.Stream {
	query := "SELECT " + v.dialect.List(columns...) + " FROM " + v.dialect.Quote(name.Schema) + "." + v.dialect.Quote(name.Name)
	return func(each func(rowdiff.Row) error) error {
		return sqltable.Standard(db).Query(ctx, query, nil, func(rows sqltable.Scanner) error {
			return rowdiff.Scan(rows, len(columns), func(_ int, value any) schema.Value { return schema.Value{Text: literal(value)} }, each)
		})
	}
}

// literal writes a value so that only equal values look the same, and no text can disturb a terminal.
func literal(value any) string {
	switch v := value.(type) {
	case nil:
		return "NULL"
	case []byte:
		return strconv.Quote(string(v))
	case string:
		return strconv.Quote(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}
