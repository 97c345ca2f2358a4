package tables

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowsecurity"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// rowGuards returns guards that fail a batch if row security hides a whole table. A delete would find no row there.
func (l Layout) rowGuards() *rowsecurity.Guards {
	names := map[string]bool{}
	for _, v := range l.Sink.Views {
		names[l.Table(v)] = true
	}
	return rowsecurity.New(nil, names)
}

// RefuseHiddenRows returns an error if a policy may hide rows, which deletes and reports would then miss.
func (l Layout) RefuseHiddenRows(ctx context.Context, db *sql.DB) error {
	if l.Dialect != sqldialect.PostgreSQL {
		return nil
	}

	return sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		table, user, err := rowsecurity.Hiding(ctx, tx, xslices.Map(l.Sink.Views, l.Table))
		if err != nil || table == "" {
			return err
		}
		remedy := rowsecurity.RemedyFor(l.Dialect.Quote(table), l.Dialect.Quote(user))
		return fmt.Errorf("row security may hide rows of the table %s from the sink: %s", table, remedy)
	})
}
