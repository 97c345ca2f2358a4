package sqlcatalog

import (
	"context"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Create executes a CREATE with IF NOT EXISTS, outside of a transaction. On PostgreSQL, one of two
// such statements at the same time would fail. So they take turns, if the user may take advisory locks.
// A new table is [Closed].
func (c Catalog) Create(ctx context.Context, statement string) error {
	statement = strings.Join(Closed(c.dialect, statement), ";\n")

	const inTurn = "SELECT pg_advisory_xact_lock(512735605882); " // "waltz" in ASCII
	if c.dialect == sqldialect.PostgreSQL && c.conn.Exec(ctx, inTurn+statement) == nil {
		return nil
	}
	return c.conn.Exec(ctx, statement)
}
