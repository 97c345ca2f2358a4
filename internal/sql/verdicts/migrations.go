package verdicts

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Migrations is the state of a version table of goose. Goose deletes a row when it goes down, and gives a new ID to
// each row that it inserts. So the state also changes if a migration is undone and applied again.
type Migrations struct {
	Schema  string `json:"schema,omitempty"` // unless it is the view's own
	Table   string `json:"table"`
	Rows    int64  `json:"rows"`
	LastID  int64  `json:"last_id"`
	Version int64  `json:"version"` // the highest one
}

// Current returns the state that the same table has in a database now.
func (m Migrations) Current(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect) (Migrations, error) {
	name := d.Quote(m.Table)
	if m.Schema != "" {
		name = d.Quote(m.Schema) + "." + name
	}

	query := "SELECT count(*), coalesce(max(id), 0), coalesce(max(version_id), 0) FROM " + name
	if err := sqltable.First(ctx, c, query, &m.Rows, &m.LastID, &m.Version); err != nil {
		return m, fmt.Errorf("read goose's version table %s: %w", m.Table, err)
	}
	return m, nil
}
