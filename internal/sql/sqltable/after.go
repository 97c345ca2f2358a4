package sqltable

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// LoadAfter calls each with up to limit rows, sorted by the table's columns in their order. It
// begins after the rows that begin with the cells of after, and skips those with null in the first
// column. So t may describe an index of the table instead of the whole. The slice is used again for
// the next row.
func (t *Table) LoadAfter(ctx context.Context, c Conn, after []schema.Value, limit int, each func(cells []schema.Value) error) error {
	names := t.Dialect.QuoteAll(t.names())
	for i := range names {
		names[i] = "t." + names[i] // a bare name would sort by the selected text
	}
	where := fmt.Sprintf("(%s) > %s", strings.Join(names[:len(after)], ", "), places(len(after)))
	args := t.appendCells(nil, first(len(after)), after)
	if t.Dialect == sqldialect.MySQL {
		where, args = t.beyondMySQL(names[:len(after)], ">", after)
	}
	query := fmt.Sprintf("SELECT %s FROM %s AS t WHERE %s ORDER BY %s LIMIT %d",
		t.Texts(), t.Dialect.Quote(t.Name), where, strings.Join(names, ", "), limit)
	return c.Query(ctx, t.Dialect.Placeholders(query), args, func(s Scanner) error {
		return t.EachRow(s, schema.ParseValue, each)
	})
}
