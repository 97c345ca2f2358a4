package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// The mirrors of a captured database have PostgreSQL's own types. Three things hold for them that
// don't for the portable ones:
//
//   - A numeric may be NaN, so its sums count those apart.
//   - Equal values may look different, as 1.0 and 1.00. They get the spellings of collation.go.
//   - A text has any collation. It is sorted as linguistic.go says. If the collation is
//     nondeterministic, neither a prefix nor the bytes say anything, so its kind is unknown.

var nativeKinds = kinds(map[kind]string{
	boolean: "bool", integer: "int2 int4 int8", decimal: "numeric", float: "float4 float8", text: "text varchar bpchar",
	moment: "date timestamp timestamptz", uuid: "uuid", blob: "bytea jsonb",
})

var (
	// shortNatives have no kind of their own, and only short values.
	shortNatives = strings.Fields(`anyenum char cidr daterange inet int4range int8range interval macaddr macaddr8 name numrange oid pg_lsn
		time timetz tsrange tstzrange`)
	// incomparableNatives have no equality by which rows can be grouped.
	incomparableNatives = strings.Fields("box circle json jsonpath line lseg path point pg_snapshot polygon txid_snapshot xml")
	// hashlessTypes have an equality, but no hash function. That is assumed of an extension's types, except hashedExtensions.
	hashlessTypes    = strings.Fields("bit tsquery tsvector varbit")
	hashedExtensions = strings.Fields("citext.citext hstore.hstore")
)

func nativeType(t schema.Type) typ {
	n := t.Native
	out := typ{null: t.Null, varied: n.Loose, enum: n.Base == schema.EnumBase, incomparable: slices.Contains(incomparableNatives, n.Base)}
	out.folded = n.Nondeterministic || n.Base == "citext.citext"
	out.hashless = slices.Contains(hashlessTypes, n.Base) || strings.Contains(n.Base, ".") && !slices.Contains(hashedExtensions, n.Base)
	if n.Base == "json" {
		out.json = n.SQL
	}
	if n.Array || out.folded {
		return out
	}
	out.kind = nativeKinds[n.Base]
	out.short = slices.Contains(shortNatives, n.Base)
	out.wild = out.kind == decimal
	out.long = out.kind == text && (n.Length == 0 || n.Length > shortMax)
	if out.kind == text && n.Base != "text" {
		out.textType = n.Base
	}
	return out
}

// inherit gives the type of an expression what it keeps of the native types of its operands.
func (c *compiler) inherit(t typ, e *expr, operands []typ) typ {
	for _, from := range operands {
		copies := t.kind == from.kind && (t.kind != text || t.textType == "bpchar")
		t.varied = t.varied || from.varied && (copies || t.kind == unknown || t.kind == decimal || t.kind == blob)
		t.enum = t.enum || from.enum && t.kind == unknown
		t.hashless = t.hashless || from.hashless && t.kind == unknown
		t.incomparable = t.incomparable || from.incomparable && (e.name == "->" || e.name == "#>")
		if from.folded && (t.kind == text || t.kind == unknown) { // a collation outlasts functions and casts
			t = typ{null: t.null, varied: true, folded: true}
		}
	}
	t.json = c.jsonType(e, operands)
	return t
}

// extractsFromJSON reports whether an expression takes a part of a value of the type json. That does not
// fail, so no step has to store the whole value, which it could not compare.
func (c *compiler) extractsFromJSON(e *expr) bool {
	if !slices.Contains([]string{"->", "->>", "#>", "#>>"}, e.name) || e.kind != sqltree.Operator {
		return false
	}
	return e.args[0].has(func(e *expr) bool { return e.column != nil && e.column.nativeBase() == "json" })
}

// nativeBase returns the name of a column's native type, or "" if it has none or is an array.
func (c *column) nativeBase() string {
	if c.native == nil || c.native.Array {
		return ""
	}
	return c.native.Base
}

// sameType reports whether two columns of the sink have one type and collation, so that a value has the
// same text in both.
func sameType(a, b *column) bool {
	if a.native != nil && b.native != nil {
		return a.native.String() == b.native.String() || a.usualText() && b.usualText()
	}
	return a.declared == b.declared
}

// usualText reports whether a column of the sink is compared as all its other texts and literals are.
func (c *column) usualText() bool {
	base := c.nativeBase()
	return c.native == nil || (base == "text" || base == "varchar") && c.native.Collation == ""
}

// widening has native types in the order in which PostgreSQL converts them to combine two values.
var widening = [][]string{{"date", "timestamp", "timestamptz"}, {"float4", "float8"}}

// widens reports whether PostgreSQL converts the native type of one column to that of another.
func widens(a, b *column) bool {
	return slices.ContainsFunc(widening, func(order []string) bool {
		from := slices.Index(order, a.nativeBase())
		return from >= 0 && from < slices.Index(order, b.nativeBase())
	})
}
