package ivm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The database gives each stored column its type. The compiler needs to know only which sums are exact, and
// what fits into an index. If it knows nothing of an expression, it chooses a method that is always right:
// the value may be null, inexact and long. [Assumption] lets the database check the rest.

type kind int

const (
	unknown kind = iota
	none         // of NULL
	boolean
	integer
	decimal
	quotient // MySQL: a decimal that has more digits until it is stored
	float
	text
	moment // a date or a time
	uuid
	blob // bytes or JSON
)

type typ struct {
	kind  kind
	scale int  // SQLite: digits of a decimal after the point
	null  bool // it may be null
	long  bool // a text that may not fit into an index
	wild  bool // PostgreSQL: a decimal that may be NaN or infinite

	short bool // a blob or a value of unknown kind that fits into an index
	dated bool // MySQL: a text that stands for a time, such as coalesce(day, '2000-01-01')

	zero  bool // it is the constant 0, which gives the same results as 0.0
	mixed bool // SQLite: a decimal that is an integer in some rows, and is then divided as one

	divided      bool   // PostgreSQL: its number of digits depends on those of values that a sum once had
	incomparable bool   // PostgreSQL: its type has no equality, as json and xml
	json         string // PostgreSQL: json or json[], if that is its type
	textType     string // PostgreSQL: varchar or bpchar, for a text that does not have the type text

	// Only native types, and what is computed from them, have these.
	varied   bool // equal values may look different
	folded   bool // a string that may equal one with other letters
	enum     bool // its hash changes when the database is restored from a dump
	hashless bool // its type may have no hash function

	document  bool      // MariaDB: it is JSON in the SELECT, and not only a string
	collation collation // MySQL
	literals  string    // MySQL: those that a text can be, with zero bytes between them
}

// wide reports whether a value may be too long for an index.
func (t typ) wide() bool { return t.long || (t.kind == blob || t.kind == unknown) && !t.short }

func narrow(t typ) bool { return !t.wide() }

func (t typ) number() bool { return t.kind >= integer && t.kind <= float }

// small reports whether all values fit into an index.
func (t typ) small() bool {
	return t.kind == boolean || t.kind == integer || t.kind == decimal || t.kind == moment || t.kind == uuid
}

// scaleMax is the largest number of digits after the point with which SQLite's sums are kept by differences.
const scaleMax = 9

// shortMax is the number of characters up to which a text goes into an index whole.
const shortMax = 255

func (c *compiler) columnType(t schema.Type) typ {
	if t.Kind == schema.Native {
		return nativeType(t)
	}
	out := typ{null: t.Null, scale: t.Scale, long: t.Kind == schema.Text && (t.Length == 0 || t.Length > shortMax), kind: map[schema.Kind]kind{
		schema.Int64: integer, schema.Int32: integer, schema.Bool: c.truth(), schema.Text: text, schema.Bytes: blob, schema.JSON: blob,
		schema.Decimal: decimal, schema.Date: moment, schema.Timestamp: moment, schema.UUID: uuid, schema.Float64: float,
	}[t.Kind]}
	if c.Dialect == sqldialect.SQLite && t.Kind == schema.Decimal && t.Scale == 0 {
		if out.kind = integer; t.Digits > 18 {
			out.kind = float
		}
	}
	out.document = t.Kind == schema.JSON
	out.short = t.Kind == schema.Bytes && t.Length > 0 && t.Length <= shortMax
	if c.Dialect == sqldialect.PostgreSQL && t.Kind == schema.Text && t.Length > 0 {
		out.textType = "varchar"
	}
	if c.Dialect == sqldialect.MySQL && (t.Kind == schema.Text || t.Kind == schema.UUID) {
		out.collation = ofTables
	}
	return out
}

// truth returns the kind of a condition.
func (c *compiler) truth() kind {
	if c.Dialect == sqldialect.PostgreSQL {
		return boolean
	}
	return integer
}

// summable reports whether a value can be added to a sum and taken away again without an error.
func (c *compiler) summable(t typ) bool {
	return t.kind == integer || t.kind == decimal && (c.Dialect != sqldialect.SQLite || t.scale <= scaleMax)
}

// exact reports whether the database always computes the same value, whatever the order of rows is.
func (c *compiler) exact(t typ) bool {
	return t.kind != unknown && t.kind != float && t.kind != quotient && !t.divided && (t.kind != decimal || c.Dialect != sqldialect.SQLite)
}

// converted reports whether the database converts a column to compare it with a value, and so has no use for its index.
func (c *compiler) converted(column, value typ) bool {
	if c.Dialect == sqldialect.PostgreSQL {
		return column.number() && value.number() && column.kind < value.kind
	}
	return column.kind == text && value.number()
}

// alike reports whether a value of the type b equals at most one of some distinct values of the type a, and
// then all that were taken as the same.
func alike(a, b typ) bool {
	if a.loose() && b.collation > ofConnection || a.collation == ofConnection && b.collation == ofJSON || a.textType != "bpchar" && b.textType == "bpchar" {
		return false // they are compared in another way than a's among each other
	}
	return a.kind == b.kind && a.kind != unknown || a.kind == integer && b.kind == decimal || a.kind == decimal && b.kind == integer
}

func (c *compiler) typeOf(e *expr) typ {
	switch e.kind {
	case made, parameter, clock, timed:
		return e.typ
	case sqltree.Column:
		t := e.column.typ
		t.null = t.null || e.item.left
		return t
	case sqltree.Constant:
		return c.constantType(e)
	case sqltree.Operator:
		args := mapped(e.args, c.typeOf)
		return c.inherit(c.operatorType(e, args), e, args)
	case sqltree.Cast:
		from := c.typeOf(e.args[0])
		return c.inherit(c.castType(e, from), e, []typ{from})
	case sqltree.Function:
		args := mapped(e.args, c.typeOf)
		return c.inherit(c.functionType(e, args), e, args)
	case sqltree.Case:
		return orNull(mapped(e.results(), c.typeOf))
	case sqltree.Subquery:
		return e.sub.typ
	case sqltree.Other:
		args := mapped(e.args, c.typeOf)
		return c.inherit(typ{null: true, short: every(args, func(t typ) bool { return narrow(t) && t.kind != text })}, e, args)
	}
	return typ{null: true}
}

func (c *compiler) constantType(e *expr) typ {
	switch e.name {
	case "null":
		return typ{kind: none, null: true}
	case "boolean":
		return typ{kind: c.truth()}
	case "integer":
		return typ{kind: integer, zero: e.text[0] == "0"}
	case "string":
		t := typ{kind: text, long: len(e.text[0]) > shortMax}
		if c.Dialect == sqldialect.MySQL {
			t.literals = e.text[0]
		}
		return t
	}
	if _, digits, _ := strings.Cut(e.text[0], "."); e.name == "decimal" || c.Dialect == sqldialect.PostgreSQL {
		return typ{kind: decimal, scale: len(digits)}
	}
	return typ{kind: float}
}

// common returns the type that has the values of several.
func common(all []typ) typ {
	out := typ{kind: none}
	for _, t := range all {
		switch {
		case out.kind == none, out.number() && t.number():
			out.kind = max(out.kind, t.kind)
			if t.kind == unknown {
				out.kind = unknown
			}
		case t.kind != none && t.kind != out.kind:
			out.kind = unknown
		}
		out.scale, out.null, out.long, out.wild = max(out.scale, t.scale), out.null || t.null, out.long || t.long, out.wild || t.wild
		out.divided = out.divided || t.divided
		out.incomparable = out.incomparable || t.incomparable
		out.varied = out.varied || t.varied
		out.folded = out.folded || t.folded
		out.enum = out.enum || t.enum
		out.hashless = out.hashless || t.hashless
		out.json = cmp.Or(out.json, t.json)
		out.textType = cmp.Or(out.textType, t.textType)
	}
	out.mixed = out.kind == decimal && slices.ContainsFunc(all, func(t typ) bool { return t.mixed || t.kind == integer && !t.zero })
	out.short = every(all, narrow)
	out.document = out.kind != none && every(all, func(t typ) bool { return t.document || t.kind == none })
	out.dated = out.kind == unknown && every(all, func(t typ) bool { return t.dated || t.kind == moment || t.kind == text || t.kind == none })
	out.collation, out.literals = commonCollation(all)
	return out
}

// orNull returns the type that has the values of several, and null.
func orNull(all []typ) typ {
	t := common(all)
	t.null = true
	return t
}

var conditions = []string{"=", "==", "<>", "!=", "<", "<=", ">", ">=", "<=>", "is", "in", "between", "like", "and", "or", "not"}

// matches are the other operators that give a truth value.
var matches = strings.Fields("any all similar regexp rlike ~ ~* !~ !~* ~~ ~~* !~~ !~~* ^@ @> <@ && ? ?| ?& @? @@")

func (c *compiler) operatorType(e *expr, args []typ) typ {
	t := common(args)
	t.mixed = t.mixed && every(args, func(t typ) bool { return t.mixed || t.kind == integer })
	switch {
	case slices.Contains(conditions, e.name):
		return typ{kind: c.truth(), null: true}
	case e.name == "||" && every(args, func(t typ) bool { return t.kind != unknown && t.kind != blob }):
		return typ{kind: text, null: true, long: true}
	case (e.name == "->>" || e.name == "#>>") && c.Dialect != sqldialect.SQLite:
		return c.textFromJSON()
	case (e.name == "->" || e.name == "#>") && c.Dialect == sqldialect.PostgreSQL && args[0].kind == blob:
		return typ{kind: blob, null: true}
	case !e.arithmetic() || !t.number():
		return typ{null: true, short: t.short && e.name != "||" || slices.Contains(matches, e.name)}
	case e.name == "*":
		t.scale = args[0].scale + args[len(args)-1].scale
	case e.name == "div":
		t = typ{kind: integer, null: true}
	case e.name == "/" && c.Dialect == sqldialect.MySQL:
		t.kind, t.null = max(t.kind, quotient), true
	case e.name != "+" && e.name != "-":
		if t.null, t.divided = true, t.divided || t.kind == decimal; c.Dialect == sqldialect.SQLite && t.kind != integer {
			t.kind = float
		}
	}
	t.null = t.null || t.kind == float // SQLite has null for NaN
	return t
}

// textFromJSON returns the type of a text that is taken out of JSON.
func (c *compiler) textFromJSON() typ {
	t := typ{kind: text, null: true, long: true}
	if c.Dialect == sqldialect.MySQL {
		t.collation = ofJSON
	}
	return t
}

// catalogTypes name the objects of a database.
var catalogTypes = strings.Fields("regclass regcollation regconfig regdictionary regnamespace regoper regoperator regproc regprocedure regrole regtype")

// fixedTypes have no kind of their own, and only short values.
var fixedTypes = strings.Fields("bool cidr inet interval macaddr time timetz uuid year")

func (c *compiler) castType(e *expr, from typ) typ {
	t := typ{null: from.null || c.Dialect == sqldialect.MySQL || from.kind == blob || from.kind == unknown} // JSON has a null of its own
	t.short = narrow(from) || slices.Contains(fixedTypes, e.name)
	t.enum = slices.Contains(c.Enums, strings.TrimSuffix(e.name, "[]"))
	name := e.name
	if c.Dialect == sqldialect.SQLite && (name == "signed" || name == "unsigned") { // only a name with INT makes a whole number
		name = "numeric"
	}
	switch name {
	case "int2", "int4", "int8", "signed", "unsigned":
		t.kind = integer
	case "numeric":
		t.kind, t.wild = decimal, c.Dialect == sqldialect.PostgreSQL && (from.wild || from.kind != integer && from.kind != decimal)
		if c.Dialect == sqldialect.SQLite { // it changes no number
			t.kind, t.scale = from.kind, from.scale
			if !from.number() {
				t.kind = float
			}
		}
	case "float4", "float8", "double":
		if t.kind = float; c.Dialect == sqldialect.SQLite && c.summable(from) {
			t.kind, t.scale = decimal, from.scale
		}
	case "text", "varchar", "bpchar":
		t.kind, t.long = text, !from.small()
		if c.Dialect == sqldialect.PostgreSQL && name != "text" {
			t.textType = name
		}
		t.literals = from.literals
		if c.Dialect == sqldialect.MySQL && !from.small() && (from.collation != irrelevant || from.wide() && from.kind != text) {
			t.collation = ofConnection
		}
	case "date", "timestamp", "timestamptz", "datetime":
		if c.Dialect != sqldialect.SQLite {
			t.kind = moment
		}
	}
	return t
}

func (c *compiler) functionType(e *expr, args []typ) typ {
	is := func(names ...string) bool { return slices.Contains(names, e.name) }
	t := c.resultOf(e)
	t.document = is(documentBuilders...) || is("json_extract")
	switch {
	case len(args) == 0:
	case is("coalesce", "ifnull"):
		t = common(args)
		t.null = every(args, func(t typ) bool { return t.null })
	case is("nullif"):
		t = orNull(args)
		t.collation, t.literals = commonCollation(args[:1])
		t.document = args[0].document
	case is("greatest", "least", "min", "max"):
		t = orNull(args)
		t.document = false
	case is("abs"), is("mod") && c.Dialect != sqldialect.SQLite:
		if common(args).number() {
			t = orNull(args)
		}
	case is("if", "iif"):
		t = orNull(args[1:])
	case is("elt"):
		all := common(args[1:])
		t = typ{null: true, short: all.short, collation: all.collation, literals: all.literals}
	case is("round", "trunc", "truncate", "floor", "ceil", "ceiling"):
		t = c.roundedType(e, args)
		t.short = true
	case is("json_unquote", "json_value") && c.Dialect == sqldialect.MySQL, is("jsonb_extract_path_text"):
		t = c.textFromJSON()
		if is("json_value") && args[0].kind != blob { // on MariaDB, it has the collation of its argument
			t.collation = ofConnection
		}
	case c.Dialect == sqldialect.SQLite && is("date", "time", "datetime"):
		t = typ{kind: text, null: true}
	case t.kind == moment && (c.Dialect == sqldialect.SQLite || args[len(args)-1].kind == unknown):
		t = typ{null: true, short: true}
	case t.kind == text:
		t = c.textType(e.name, args)
	}
	return t
}

// textType returns the type of a function that gives a text for a text.
func (c *compiler) textType(name string, args []typ) typ {
	is := func(names ...string) bool { return slices.Contains(names, name) }
	t := typ{kind: text, null: true, long: !is("lower", "upper", "left", "substr", "substring", "btrim", "trim", "to_char") || !every(args, narrow)}
	switch first := args[0]; {
	case is("md5", "sha1", "sha2") && first.kind == blob:
		return typ{null: true, short: true}
	case is("encode", "hex"):
	case first.kind == blob, first.kind == unknown && first.wide() && is("substr", "substring", "btrim", "trim"): // it may give bytes
		return typ{null: true, short: first.short && !t.long}
	}
	if c.Dialect == sqldialect.MySQL {
		t.collation, t.literals = functionCollation(name, args)
	}
	return t
}

// opaqueType returns the type of an aggregate or a window function whose kind is not known.
func (c *compiler) opaqueType(name string, args []typ) typ {
	switch all, json := common(args), c.jsonType(&expr{name: name}, args); {
	case json != "":
		return typ{null: true, json: json}
	case c.Functions[name].Aggregate:
		return c.resultOf(&expr{name: name})
	case slices.Contains(lists, name):
		document := slices.Contains(documentLists, name)
		return typ{null: true, document: document, collation: all.collation, varied: all.varied, folded: all.folded, hashless: all.hashless}
	case slices.Contains([]string{"min", "max", "mode", "percentile_disc"}, name):
		return typ{null: true, short: all.short, collation: all.collation, varied: all.varied, folded: all.folded, enum: all.enum, hashless: all.hashless}
	}
	return typ{null: true, short: true}
}

func (c *compiler) roundedType(e *expr, args []typ) typ {
	t, digits := args[0], 0
	if t.null = true; len(args) > 1 {
		var err error
		if digits, err = strconv.Atoi(strings.Join(e.args[1].text, "")); err != nil || e.args[1].kind != sqltree.Constant {
			return typ{null: true}
		}
	}
	switch {
	case !t.number():
		t.kind = unknown
	case c.Dialect == sqldialect.SQLite && (e.name == "round" || t.kind != integer):
		t.kind, t.scale = decimal, max(digits, 0)
		t.mixed = t.mixed && e.name != "round"
	case c.Dialect == sqldialect.PostgreSQL && t.kind == integer && len(args) == 1: // it is converted to double precision
		t.kind = float
	case t.kind == quotient, c.Dialect == sqldialect.PostgreSQL && t.kind == integer:
		t.kind = decimal
	}
	return t
}

// risky reports whether an expression can fail for some values.
func (c *compiler) risky(e *expr) bool {
	return e.has(func(e *expr) bool {
		switch e.kind {
		case sqltree.Function:
			return !slices.Contains(harmless, e.name) && !e.constant()
		case sqltree.Operator:
			return !slices.Contains(conditions, e.name) && e.name != "||" && (c.Dialect != sqldialect.SQLite || !e.arithmetic()) && !e.constant() &&
				!c.extractsFromJSON(e)
		case sqltree.Cast, sqltree.Other:
			return c.Dialect != sqldialect.SQLite && !e.constant()
		}
		return false
	})
}
