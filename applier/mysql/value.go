package mysql

import "github.com/waltz-log/waltz/applier"

// NewValue declares an [applier.Value] on a table, whose primary key is the value's key. Name the value's column,
// unless V is a struct. Open reports a mistake in the declaration.
//
//	var quantities = mysql.NewValue[int64, int64]("items", "quantity")
func NewValue[K comparable, V any](table string, columns ...string) *applier.Value[*Tx, K, V] {
	return applier.NewValue[*Tx, K, V](table, columns...)
}
