package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Assumption is what the statements of a step need of one of its columns. The database chooses the type
// of that column, so whoever creates the step checks it.
type Assumption struct {
	Column     string
	Expression string // that gives the column its values, for people
	Needs      Need
}

// Need is a property of a column's type. Its value names it for people.
type Need string

const (
	exactness  Need = "an exact number"
	textOrder  Need = "sorted as a text"
	shortness  Need = "short enough for an index"
	bytewise   Need = "compared byte by byte"
	letterwise Need = "compared with its case and accents"
	indexing   Need = "of a type that an index can have"
	hashing    Need = "of a type that has a hash"
)

// unhashable are the types of PostgreSQL that have an equality, but no hash. It says so only at the
// first row.
var unhashable = []string{"bit", "bit varying", "money", "tsquery", "tsvector"}

// Holds reports whether a column with the type and the collation of the database's catalog meets the
// assumption.
func (a Assumption) Holds(typeName, collation string) bool {
	switch class := ClassOf(typeName); a.Needs {
	case exactness:
		return class == ExactNumber
	case textOrder:
		return class != ExactNumber && class != Float
	case shortness:
		return class != Text && class != Composite
	case indexing:
		return typeName != "json"
	case hashing:
		return !slices.Contains(unhashable, strings.TrimSuffix(typeName, "[]"))
	case bytewise:
		return collation == "" || strings.HasSuffix(collation, "nopad_bin") || strings.HasSuffix(collation, "0900_bin")
	}
	return collation == "" || strings.HasSuffix(collation, "_bin")
}

// Class is a family of types of PostgreSQL or MySQL. Its value names it for people.
type Class string

// The classes.
const (
	Unclassified Class = ""
	ExactNumber  Class = "an exact number"
	Float        Class = "a floating-point number"
	Text         Class = "a text"
	Time         Class = "a date or a time"
	Composite    Class = "bytes, JSON or an array"
)

// ClassOf returns the class of a type, by its name in a catalog or in a driver.
func ClassOf(typeName string) Class {
	name := strings.TrimPrefix(strings.ToLower(typeName), "unsigned ")
	if strings.HasSuffix(name, "[]") || strings.HasPrefix(name, "_") {
		return Composite
	}
	name, _, _ = strings.Cut(name, " ")
	name, _, _ = strings.Cut(name, "(")
	switch name {
	case "tinyint", "smallint", "mediumint", "int", "integer", "bigint", "int2", "int4", "int8", "decimal", "numeric":
		return ExactNumber
	case "float", "double", "real", "float4", "float8":
		return Float
	case "char", "character", "bpchar", "varchar", "tinytext", "text", "mediumtext", "longtext":
		return Text
	case "date", "datetime", "time", "timetz", "timestamp", "timestamptz":
		return Time
	case "bytea", "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob", "json", "jsonb":
		return Composite
	}
	return Unclassified
}

// assumptions returns what a wrong guess about the columns of a step would make wrong. SQLite has no
// types to ask for.
func (w *writer) assumptions(t *table) (all []Assumption) {
	if w.Dialect == sqldialect.SQLite {
		return nil
	}
	var hashed []*expr
	for _, e := range t.exprsOf(t.parts[0]) {
		if e.name == "hash" && w.Dialect == sqldialect.PostgreSQL {
			hashed = append(hashed, e.args...)
		}
	}
	for _, c := range t.columns {
		assume := func(relied bool, needs Need) {
			if relied {
				all = append(all, Assumption{c.name, t.written(c), needs})
			}
		}
		assume(c.role == value && c.typ.kind == unknown && slices.ContainsFunc(hashed, t.parts[0].exprs[c].same), hashing)
		assume(c.role == value && t.parts[0].exprs[c].name == unquoted, indexing)
		assume(c.sum, exactness) // floating-point numbers would drift
		assume(c.typ.kind == text && c.typ.long && slices.Contains(t.key, c), textOrder)
		assume(w.Dialect == sqldialect.PostgreSQL && c.typ.small() && slices.Contains(t.find, c), shortness)
		assume(c.typ.collation == ofTables && c.typ.kind == text, bytewise)
		assume(c.typ.collation == ofJSON && t.form == groups && slices.Contains(t.key, c), letterwise)
	}
	return all
}

// written returns the expression of a column, without the names of tables.
func (t *table) written(c *column) string {
	e := t.parts[0].exprs[c]
	if e == nil {
		return c.name
	}
	if e.name == unquoted {
		e = e.args[0]
	}
	return e.sql(func(e *expr) string {
		if e.column == nil {
			return "NULL"
		}
		return e.column.name
	})
}

// seal completes the columns of a step, when nothing else changes any more.
func (c *compiler) seal(t *table) {
	for _, col := range t.with(value) {
		switch e := t.parts[0].exprs[col]; {
		case col.typ.json != "":
			t.storeAsText(col)
		case col.typ.incomparable && (e.kind == sqltree.Column || e.kind == sqltree.Operator):
			refuse(e.place, "PostgreSQL can't compare values of this type, such as xml or point: cast them to text or jsonb")
		case col.typ.incomparable:
			refuse(e.place, "PostgreSQL can't compare the results of this function: cast them to text or jsonb")
		case e.name == "row" && e.kind == sqltree.Other, e.name == "pg_walfile_name_offset":
			refuse(e.place, "a table can't store a row as one value: write its values one by one")
		}
	}
	c.spellOut(t)
}
