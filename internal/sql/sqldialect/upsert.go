package sqldialect

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// OtherRow is in the message of the error 1292, with which [GuardUpsert] fails.
const OtherRow = "another row has the same value in a unique index"

// GuardUpsert wraps the first value of an ON DUPLICATE KEY UPDATE, so that the statement fails if the row that it has
// found has another key. MySQL updates the row that conflicts in any unique index, also in one that was added by hand.
// table and key are quoted. inserted returns the new row's value of a column, as [Inserted] does.
//
// The cast fails in strict mode, which all connections have. Assigning NULL to the key would be simpler, but needs a
// privilege for that column, and stores 0 if the column has AUTO_INCREMENT.
func GuardUpsert(value, table string, key []string, inserted func(column string) string) string {
	same := xslices.Join(key, " AND ", func(column string) string { return table + "." + column + " <=> " + inserted(column) })
	return fmt.Sprintf("IF(CAST(IF(%s, '1', '%s') AS SIGNED), %s, NULL)", same, OtherRow, value)
}

// Inserted returns the expression for a column of the row that an upsert of MySQL could not insert.
func Inserted(column string) string { return "VALUES(" + column + ")" }

// OrUpdate returns the words between the rows and the assignments of an upsert by a key.
func (d Dialect) OrUpdate(key string) string {
	if d == MySQL {
		return "ON DUPLICATE KEY UPDATE"
	}
	return "ON CONFLICT (" + key + ") DO UPDATE SET"
}
