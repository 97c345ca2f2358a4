package sqlcatalog

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// TableEngine is a table of MySQL or MariaDB with its storage engine.
type TableEngine struct{ Table, Engine string }

// NonTransactional returns the tables whose engine is not InnoDB, ordered by name. Other databases have none.
func (c Catalog) NonTransactional(ctx context.Context) (all []TableEngine, _ error) {
	if c.dialect != sqldialect.MySQL {
		return nil, nil
	}

	rows, err := c.strings(ctx, 2, `SELECT table_name, coalesce(engine, '') FROM information_schema.tables
		WHERE table_schema = database() AND table_type = 'BASE TABLE' AND engine <> 'InnoDB' ORDER BY table_name`)
	for _, row := range rows {
		all = append(all, TableEngine{Table: row[0], Engine: row[1]})
	}
	return all, err
}
