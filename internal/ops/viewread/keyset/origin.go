package keyset

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Origin is the type that a column has in its source, which the database may lack. The zero value is unknown.
type Origin struct {
	Type   Type   // of the elements, for an array
	Name   string // such as float4, inet or [Enum]
	Scale  int    // of a decimal, or [AnyScale]
	Array  bool
	Labels []string // of an enum, in their order
}

const (
	// Enum is the name of all enums.
	Enum = "enum"
	// AnyScale is the scale of a decimal without a fixed number of digits after the point.
	AnyScale = -1
)

// OriginOf returns a type of PostgreSQL or of Waltz, such as int4[] or decimal(12,2)?.
func OriginOf(name string) Origin {
	name, array := strings.CutSuffix(strings.TrimSuffix(name, "?"), "[]")
	name, size, sized := strings.Cut(name, "(")
	o := Origin{Type: cmp.Or(classes[strings.ToUpper(name)], Other), Name: name, Array: array}
	if o.Type == Decimal && !sized {
		o.Scale = AnyScale
	}
	if _, scale, has := strings.Cut(size, ","); has {
		n, _ := strconv.Atoi(strings.Trim(scale, " )")) // the database has checked it
		o.Scale = max(0, n)
	}
	return o
}

// SetOrigins gives the columns their types in the source, by their names in lower case. Filters, orders and the JSON then
// follow those types. A type that a column can't hold counts as unknown.
func (r *Relation) SetOrigins(ctx context.Context, tx sqltable.Handle, origins map[string]Origin) (err error) {
	for i := range r.Columns() {
		f := &r.Fields[i]
		o, listed := origins[strings.ToLower(f.Name)]
		jsonAsText := o.Type == JSON && f.class == Text // in the table of a service
		if r.Dialect == sqldialect.PostgreSQL && f.class != Decimal && !jsonAsText {
			if o, err = nativeOrigin(ctx, tx, f.declared); err != nil {
				return err
			}
		} else if !f.holds(r.Dialect, o) {
			f.untyped = listed && (f.Type == Any || f.Type == Text || f.Type == Float)
			continue
		}
		f.origin = o
		f.hasOrigin = true
		f.Type = o.Type
		if o.Array {
			f.Type = JSON
		}
	}
	return nil
}

// nativeOrigin returns a type of PostgreSQL. For one that it does not know, the driver has the number as the name.
func nativeOrigin(ctx context.Context, tx sqltable.Handle, declared string) (_ Origin, err error) {
	const query = `SELECT CASE t.typcategory WHEN 'A' THEN '_' ELSE '' END ||
		CASE e.typtype WHEN 'e' THEN 'enum' WHEN 'c' THEN 'record' ELSE e.typname::text END
		FROM pg_type t JOIN pg_type e ON e.oid = CASE t.typcategory WHEN 'A' THEN t.typelem ELSE t.oid END WHERE t.oid = $1::text::oid`
	if strings.Trim(declared, "0123456789") == "" {
		err = sqltable.Each(ctx, sqltable.Standard(tx), query, []any{declared}, []any{&declared}, nil)
	}
	name, array := strings.CutPrefix(strings.ToLower(declared), "_")
	o := OriginOf(name)
	o.Array = array
	return o, err
}

// holds reports whether the field is stored as values of a type can be.
func (f *Field) holds(d sqldialect.Dialect, o Origin) bool {
	switch {
	case o.Type == "":
		return false
	case f.class == Any, f.Type == o.Type && !o.Array:
		return true
	case o.Array, slices.Contains([]Type{Date, Timestamp, UUID, JSON, Other}, o.Type):
		return f.class == Text && !f.textDecimal()
	case o.Type == Bool, o.Type == Integer:
		return f.class == Integer || f.class == Decimal && (f.scale == 0 || d == sqldialect.PostgreSQL)
	}
	return (o.Type == Decimal || o.Type == Float) && (f.class == Integer || f.class == Float)
}

// opaque reports whether the type has several spellings of a value, and Waltz does not know them.
func (o Origin) opaque() bool {
	return o.Array || o.Type == Other && !slices.Contains([]string{Enum, "inet", "cidr", "time", "citext"}, o.Name)
}

// native reports whether a database reads and compares the values of an opaque type itself.
func (o Origin) native(d sqldialect.Dialect) bool {
	known := o.Type != Other || strings.HasSuffix(o.Name, "range") ||
		slices.Contains([]string{Enum, "inet", "cidr", "time", "timetz", "interval", "macaddr", "macaddr8", "money"}, o.Name)
	return d == sqldialect.PostgreSQL && o.opaque() && known && !o.unordered()
}

// unordered reports whether PostgreSQL can't sort the type, or can't read it from a cursor.
func (o Origin) unordered() bool {
	return slices.Contains([]string{"json", "jsonpath", "xml", "record", "xid", "point", "line", "lseg", "box", "path", "polygon", "circle"}, o.Name)
}

// sortsWrongly reports whether a database has the type as a string with another order.
func (o Origin) sortsWrongly(d sqldialect.Dialect) bool {
	return d != sqldialect.PostgreSQL && (o.Array || o.Type == Other && !slices.Contains([]string{Enum, "time", "macaddr", "citext"}, o.Name))
}
