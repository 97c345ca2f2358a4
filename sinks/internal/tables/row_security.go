package tables

import (
	"context"
	"database/sql"
	"log/slog"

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

// WarnOfHiddenRows logs a warning if a policy may hide rows. That is not an error, because the policy
// may show all rows that this sink writes.
func (l Layout) WarnOfHiddenRows(ctx context.Context, db *sql.DB, log *slog.Logger) {
	if l.Dialect != sqldialect.PostgreSQL {
		return
	}

	err := sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		table, user, err := rowsecurity.Hiding(ctx, tx, xslices.Map(l.Sink.Views, l.Table))
		if table != "" {
			log.Warn("row security may hide rows, which deletes and reports would then miss",
				"sink", l.Sink.Name, "table", table, "user", user, "remedy", rowsecurity.Remedy)
		}
		return err
	})
	if err != nil { // the batches report the same trouble
		log.Debug("row security was not checked", "error", err)
	}
}
