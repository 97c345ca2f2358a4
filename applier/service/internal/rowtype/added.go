package rowtype

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// separator is between two columns in the result of [Type.String]. No type contains it.
const separator = ", "

// Added compares two results of [Type.String], and returns the nullable columns that only now has.
// The result is false if they differ in anything else.
func Added(was, now string) (names []string, only bool) {
	if was == now {
		return nil, true
	}
	rest := strings.Split(was, separator)
	for column := range strings.SplitSeq(now, separator) {
		name, typ, _ := strings.Cut(column, " ")
		typ, _, _ = strings.Cut(typ, " ")
		switch {
		case len(rest) > 0 && rest[0] == column:
			rest = rest[1:]
		case strings.HasSuffix(typ, "?"):
			names = append(names, name)
		default:
			return nil, false
		}
	}
	if len(rest) > 0 {
		return nil, false
	}
	return names, true
}

// Has reports whether a result of [Type.String] has a column outside the key.
func Has(columns, name string) bool { return strings.Contains(columns, separator+name+" ") }

// Extend returns was with one of the columns that [Added] has found in now.
func Extend(was, now, name string) string {
	had := strings.Split(was, separator)
	all := slices.DeleteFunc(strings.Split(now, separator), func(column string) bool {
		return !slices.Contains(had, column) && !strings.HasPrefix(column, name+" ")
	})
	return strings.Join(all, separator)
}

// HasValue reports whether a row exists, and a column outside the key is not null in it.
func (t *Type) HasValue(row Row, column int) bool {
	if row == Missing {
		return false
	}
	rest := row[1:]
	for range column - t.Keys {
		_, rest = next(rest)
	}
	v, _ := next(rest)
	return !v.Null
}

// Cleared returns a row in which a column outside the key is null. The row must exist.
func (t *Type) Cleared(row Row, column int) Row {
	cells := unpack(nil, row)
	cells[column-t.Keys] = schema.Null
	return pack(cells)
}
