package mysql

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// binaryColumns are the columns that must be compared byte by byte. With another
// collation, two different keys or names could be equal.
var binaryColumns = []string{
	"waltz_high_water_marks.name", "waltz_high_water_marks.owner", "waltz_high_water_marks.log_id",
	"waltz_keys.business_key", "waltz_dead_letters.name",
}

const listColumns = `
SELECT concat(table_name, '.', column_name), data_type, coalesce(collation_name, '') FROM information_schema.columns
WHERE table_schema = database() AND table_name LIKE 'waltz\_%'`

// checkTables returns an error if one of Waltz's own tables is not transactional or has a
// wrong collation. If another table is not transactional, it logs a warning, unless log is nil.
func checkTables(ctx context.Context, db *sql.DB, log *slog.Logger) error {
	tables, err := sqlcatalog.On(sqltable.Standard(db), sqldialect.MySQL).NonTransactional(ctx)
	if err != nil {
		return err
	}

	var wrong []error
	for _, t := range tables {
		if strings.HasPrefix(t.Table, "waltz_") {
			wrong = append(wrong, &SettingError{"engine of table " + t.Table, t.Engine, "InnoDB", "ALTER TABLE " + t.Table + " ENGINE=InnoDB"})
		} else if log != nil {
			log.Warn("table is not transactional: no handler may write to it, because its rows are not rolled back after an error", "table", t.Table, "engine", t.Engine)
		}
	}

	var column, kind, collation string
	err = sqltable.Each(ctx, sqltable.Standard(db), listColumns, nil, []any{&column, &kind, &collation}, func() {
		if slices.Contains(binaryColumns, column) && kind != "varbinary" && !strings.HasSuffix(collation, "_bin") {
			table, _, _ := strings.Cut(column, ".")
			wrong = append(wrong, &SettingError{
				"collation of column " + column, collation, "utf8mb4_bin",
				"ALTER TABLE " + table + " CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
			})
		}
	})
	return errors.Join(append(wrong, err)...)
}
