package keyset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Errors of a request. Their text has no values of rows.
var (
	ErrQuery    = errors.New("invalid query")
	ErrCursor   = errors.New("invalid cursor")
	ErrTooLarge = errors.New("too large")
)

// Field is a column of a relation, or an expression by which it is only sorted.
type Field struct {
	Column         // the name of an expression is ""
	SQL     string // over the relation's From
	Stored  bool   // it is a column of a table, and no expression
	NotNull bool

	class    Type   // as the database compares it; Type may say more
	declared string // the driver's name of its type
	scale    int64  // of a decimal on MySQL

	origin    Origin
	hasOrigin bool // its JSON has the type of origin
	untyped   bool // it should show its origin, but that is unknown
}

// Key is an element of a relation's own ORDER BY.
type Key struct {
	Field      int
	Descending bool
	Nulls      string // FIRST, LAST, or "" for the database's default
}

// Relation describes rows that can be read in pages. Nobody changes it once it is read.
type Relation struct {
	Dialect sqldialect.Dialect
	Name    string
	From    string  // what follows FROM
	Fields  []Field // the columns come first
	Order   []Key
	Unique  []int   // columns that tell all rows apart; nil if none are known
	Indexes [][]int // of columns
	Keyed   bool    // an index begins with the columns of Unique
	// Computed says that the database computes all rows for each read, so that every order costs the same.
	Computed bool
	// Presorted says that From has an order that Order can't express. So the rows have only one page in it.
	Presorted bool
	// Merged is an expression that counts the stored rows of which a row is made. It may be "".
	Merged string
}

// Probe returns the fields of a select list, with their names and types. It reads no rows.
func Probe(ctx context.Context, tx sqltable.Handle, d sqldialect.Dialect, list, from string) ([]Field, error) {
	rows, err := tx.QueryContext(ctx, "SELECT "+list+" FROM "+from+" LIMIT 0")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	found, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	fields := make([]Field, len(found))
	for i, c := range found {
		f := &fields[i]
		f.declared = strings.ToUpper(c.DatabaseTypeName())
		f.class = classOf(d, f.declared)
		f.Column = Column{Name: c.Name(), Type: f.class}
		_, f.scale, _ = c.DecimalSize()
		if d == sqldialect.MySQL && f.declared == "TINYINT" {
			f.Type = Bool
		}
	}
	rows.Next() // PostgreSQL may send its error after the columns
	return fields, rows.Err()
}

// classes has the types by the names that the drivers and Waltz have for them.
var classes = map[string]Type{
	"INT2": Integer, "INT4": Integer, "INT8": Integer, "INT": Integer, "INTEGER": Integer,
	"TINYINT": Integer, "SMALLINT": Integer, "MEDIUMINT": Integer, "BIGINT": Integer,
	"NUMERIC": Decimal, "DECIMAL": Decimal,
	"FLOAT4": Float, "FLOAT8": Float, "FLOAT": Float, "DOUBLE": Float, "REAL": Float,
	"TEXT": Text, "VARCHAR": Text, "BPCHAR": Text, "CHAR": Text, "NAME": Text, "TINYTEXT": Text, "MEDIUMTEXT": Text, "LONGTEXT": Text,
	"BYTEA": Bytes, "BLOB": Bytes, "TINYBLOB": Bytes, "MEDIUMBLOB": Bytes, "LONGBLOB": Bytes, "BINARY": Bytes, "VARBINARY": Bytes,
	"TIMESTAMPTZ": Timestamp, "TIMESTAMP": Timestamp, "DATETIME": Timestamp,
	"BOOL": Bool, "DATE": Date, "UUID": UUID, "JSON": JSON, "JSONB": JSON,
	"INT32": Integer, "INT64": Integer, "FLOAT64": Float, "BYTES": Bytes,
}

func classOf(d sqldialect.Dialect, declared string) Type {
	class, known := classes[strings.TrimPrefix(declared, "UNSIGNED ")]
	switch {
	case d == sqldialect.SQLite && !slices.Contains([]Type{Integer, Float, Text, Bytes}, class):
		return Any
	case !known:
		return Other
	}
	return class
}

// Refine gives a field a type that the database has stored as an integer or as a string. It does nothing
// if the field can't be of that type.
func (f *Field) Refine(t Type) {
	switch t {
	case Bool, Integer:
		if f.class == Integer {
			f.Type = t
		}
	case Decimal, Date, Timestamp, UUID, JSON:
		if f.class == Text {
			f.Type = t
		}
	default:
	}
}

// textDecimal reports whether the field has decimals of one scale as strings, as a table on SQLite does.
func (f *Field) textDecimal() bool { return f.Type == Decimal && f.class == Text }

// Columns returns the columns that a row has.
func (r *Relation) Columns() []Column {
	var all []Column
	for _, f := range r.Fields {
		if f.Name != "" {
			all = append(all, f.Column)
		}
	}
	return all
}

// column returns the index of a column.
func (r *Relation) column(name string) (int, error) {
	if i := slices.IndexFunc(r.Fields, func(f Field) bool { return f.Name == name }); i >= 0 && name != "" {
		return i, nil
	}
	names := xslices.Map(r.Columns(), func(c Column) string { return c.Name })
	return 0, fmt.Errorf("%w: %s has no column %.70q, only %s", ErrQuery, r.Name, name, strings.Join(names, ", "))
}
