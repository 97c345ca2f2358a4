package rowtype

import (
	"github.com/waltz-log/waltz/internal/sql/rowpack"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// HasValue reports whether a row exists, and a column outside the key is not null in it.
func (t *Type) HasValue(row Row, column int) bool {
	if row == Missing {
		return false
	}
	rest := row[1:]
	for range column - t.Keys {
		_, rest = rowpack.Cut(rest)
	}
	v, _ := rowpack.Cut(rest)
	return !v.Null
}

// Cleared returns a row in which a column outside the key is null. The row must exist.
func (t *Type) Cleared(row Row, column int) Row {
	cells := unpack(nil, row)
	cells[column-t.Keys] = schema.Null
	return pack(cells)
}
