// Package sourcetypes gives the columns of a captured PostgreSQL database their types in a target, and
// refuses the SELECTs that would give another result there.
//
// In PostgreSQL, a mirror's column has the source's own type and collation, perhaps with room for
// wider values (see [Target.Carry]). Enums and user-defined
// collations are copied under names of the sink, so a mirror never depends on an object of the
// application. Other databases get the portable type that is nearest. A value is stored as it is, or
// gives an error. Only a numeric with more than 30 digits after the point is rounded.
package sourcetypes

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Target is where a sink keeps its mirrors.
type Target struct {
	Dialect sqldialect.Dialect
	Sink    string // its name
}

// Column is a column of a mirror. Several goroutines may use it.
type Column struct {
	// Type allows null unless the column is in the key, because the source can drop NOT NULL at any time.
	Type schema.Type
	// Narrow says that the source's type may have values that Type lacks.
	Narrow bool

	name   string // for messages
	remedy string // for a value that does not fit
	parse  parser
}

// parser reads PostgreSQL's text for a value. Its errors never show the value.
type parser func(text []byte, t *schema.Type) (schema.Value, error)

// Column returns the mirror's column for one of a table. It asks no database. An error names the column and
// has a remedy.
func (t Target) Column(table *capture.Table, c *capture.Column) (Column, error) {
	key := slices.Contains(table.Key, c.Number)
	var out Column
	var err error
	if t.Dialect == sqldialect.PostgreSQL {
		out, err = t.native(&c.Type, mirrored(c))
	} else {
		out, err = t.portable(mirrored(c), key, len(table.Key))
	}
	out.name = columnName(table, c)
	if err != nil {
		return Column{}, fmt.Errorf("%s has the type %s: %w", out.name, c.Type.SQL, err)
	}
	out.Type.Null = !key
	return out, nil
}

func columnName(table *capture.Table, c *capture.Column) string {
	return fmt.Sprintf("column %q of table %q", c.Name, table.TableName)
}

// Parse reads the value of a [capture.Cell], and keeps none of its memory. If the target can't store the
// value as it is, the error names table and column, and has a remedy.
func (c *Column) Parse(value []byte) (schema.Value, error) {
	if value == nil {
		if !c.Type.Null {
			return schema.Value{}, fmt.Errorf("%s is in the key, but has a null: %w", c.name, capture.ErrFormat)
		}
		return schema.Null, nil
	}
	v, err := c.parse(value, &c.Type)
	if err != nil {
		return schema.Value{}, fmt.Errorf("%s: %w: %s", c.name, err, c.remedy)
	}
	return v, nil
}

// Try is like [Column.Parse], but reports only why the target can't store a value, and otherwise "".
func (c *Column) Try(value []byte) (_ schema.Value, reason string) {
	v, err := c.parse(value, &c.Type)
	if err != nil && value != nil && c.Narrow {
		reason = fmt.Sprintf("%s: %s, which the target can't store", c.name, err)
	}
	return v, reason
}
