package materialize

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// ownSQL is the handle for the application's own SQL, which must not write the tables that Waltz keeps.
// The handle notices such writes, because the reports can't know which rows have changed.
type ownSQL struct {
	model.SQL
	dialect sqldialect.Dialect
	reads   map[string][]string // by table: the columns that reports read
	written string              // one of these tables
}

func (o *ownSQL) note(query string) {
	for name, columns := range o.reads {
		if (readTable{o.dialect, name, columns}).writtenBy(query) {
			o.written = name
		}
	}
}

func (o *ownSQL) Exec(ctx context.Context, query string, args ...any) error {
	o.note(query)
	return o.SQL.Exec(ctx, query, args...)
}

func (o *ownSQL) QueryRow(ctx context.Context, query string, args ...any) model.Row {
	o.note(query)
	return o.SQL.QueryRow(ctx, query, args...)
}

func (o *ownSQL) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	o.note(query)
	return o.SQL.Query(ctx, query, args...)
}
