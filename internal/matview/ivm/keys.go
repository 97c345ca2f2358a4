package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// plainMax is the largest number of columns in an index that Waltz adds.
const plainMax = 8

// findBy returns the columns for an index that finds the rows of a step with given values in some columns.
// Where null or a long text can be among the values, that is their hash. Only an index knows which texts
// are equal under the collation of MySQL's connection, so these follow as they are.
func (c *compiler) findBy(t *table, columns []*column) []*column {
	folded := only(columns, func(col *column) bool { return col.typ.collation == ofConnection })
	find := only(columns, func(col *column) bool { return !slices.Contains(folded, col) })
	if !c.plain(find) {
		find = []*column{c.add(t, c.hash(mapped(find, func(col *column) *expr { return t.parts[0].exprs[col] })))}
	}
	return append(find, folded...)
}

func (c *compiler) plain(columns []*column) bool {
	return c.Dialect == sqldialect.SQLite || len(columns) <= plainMax && every(columns, func(col *column) bool { return col.typ.small() && !col.typ.null })
}

// hash returns a number that is the same for values that GROUP BY takes as equal.
func (c *compiler) hash(all []*expr) *expr {
	template := "hash_record_extended(ROW(?" + strings.Repeat(", ?", len(all)-1) + "), 0)"
	all = mapped(all, func(e *expr) *expr {
		switch t := c.typeOf(e); {
		case t.hashless && t.varied: // its text is not that of each equal value
			return compose(typ{kind: boolean}, "? IS NULL", e)
		case t.hashless, t.enum && !t.varied:
			return castTo("text", "", e)
		}
		return e
	})
	if c.Dialect == sqldialect.MySQL { // a text from JSON is compared without trailing spaces
		template = "CRC32(CONCAT_WS(','" + strings.Repeat(", COALESCE(CRC32(?), '')", len(all)) + "))"
		all = mapped(all, func(e *expr) *expr {
			switch t := c.typeOf(e); {
			case t.kind == float: // -0 is 0
				return compose(t, "? + 0", e)
			case t.small():
				return e
			}
			return compose(typ{}, "LOWER(RTRIM(?))", e)
		})
	}
	e := compose(typ{kind: integer}, template, all...)
	e.name = "hash"
	return e
}

// prefixLength is the number of characters by which an index sorts a long text.
const prefixLength = 190

// prefix returns the beginning of a text that may not fit into an index, and nil for other values.
func (c *compiler) prefix(e *expr) *expr {
	t := c.typeOf(e)
	if !t.long || t.kind != text || c.Dialect == sqldialect.SQLite {
		return nil
	}
	t.long = false
	p := compose(t, fmt.Sprintf("LEFT(?, %d)", prefixLength), e)
	p.name = "prefix"
	return p
}

// indexedHash returns the hash that an index of PostgreSQL has instead of a value that may be too long, with
// %s for that value. It is "" for other types, whose hash could differ from that of an equal value.
func (c *compiler) indexedHash(t typ) string {
	switch {
	case c.Dialect != sqldialect.PostgreSQL || !t.wide():
	case t.kind == text:
		return "hashtext(%s)"
	case t.kind == blob:
		return "hash_record_extended(ROW(%s), 0)"
	}
	return ""
}
