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
// wrong collation. If another table is not transactional, it only logs a warning, because
// handlers may not use that table.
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

// listTextKeys finds the text columns of unique keys in the application's tables.
const listTextKeys = `
SELECT DISTINCT concat(c.table_name, '.', c.column_name), c.collation_name
FROM information_schema.columns c JOIN information_schema.statistics k ON k.table_name = c.table_name AND k.column_name = c.column_name
WHERE c.table_schema = database() AND k.table_schema = database() AND k.non_unique = 0
	AND c.collation_name IS NOT NULL AND c.data_type NOT IN ('enum', 'set') AND c.table_name NOT LIKE 'waltz\_%' ORDER BY 1`

// warnOfLooseKeys warns of keys that the database compares more loosely than locks do. Two decisions could then
// take different locks for one row. The program may normalize such keys, so they are not refused.
func warnOfLooseKeys(ctx context.Context, db *sql.DB, log *slog.Logger) {
	var column, collation string
	err := sqltable.Each(ctx, sqltable.Standard(db), listTextKeys, nil, []any{&column, &collation}, func() {
		if !sqldialect.ComparesBytes(collation) {
			log.Warn("a text key ignores case, accents or trailing spaces, but locks don't, so two decisions on one row can both commit: "+
				"give the column the collation utf8mb4_0900_bin on MySQL, or utf8mb4_nopad_bin on MariaDB", "column", column, "collation", collation)
		}
	})
	if err != nil {
		log.Warn("the collations of text keys can't be checked", "error", err)
	}
}
