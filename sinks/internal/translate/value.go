package translate

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// kind is a type of PostgreSQL, or a group of types that behave alike. The [table] has some more.
type kind string

const (
	unknown   kind = ""        // a problem has been reported
	literal   kind = "literal" // a string that takes its type from its use
	null      kind = "null"
	boolean   kind = "boolean"
	integer   kind = "int"
	bigint    kind = "bigint"
	numeric   kind = "numeric"
	unrounded kind = "unrounded" // a float that is cast to numeric; its last digits differ
	single    kind = "real"
	float     kind = "float"
	text      kind = "text"
	char      kind = "char"
	citext    kind = "citext"
	date      kind = "date"
	timestamp kind = "timestamp"
	enum      kind = "enum"
	interval  kind = "interval" // see [fields]
	other     kind = "other"    // the target has only its text

	// The target has these intervals as integers. They are only operands.
	seconds  kind = "seconds"
	months   kind = "months"
	duration kind = "duration" // in microseconds
)

func (k kind) counted() bool { return oneOf(k, seconds, months, duration) }

// kinds are by the names in pg_type.
var kinds = map[string]kind{
	"bool": boolean, "int2": integer, "int4": integer, "int8": bigint, "numeric": numeric, "float4": single, "float8": float,
	"text": text, "varchar": text, "bpchar": char, "date": date, "timestamp": timestamp, "timestamptz": timestamp,
	"time": "time", "uuid": "uuid", "bytea": "bytea", "interval": interval,
}

// anyScale is the scale of a decimal with any number of digits.
const anyScale = 1000

// value is what is known about an expression.
type value struct {
	kind     kind
	node     *ast.Node     // nil if it has no text of its own
	key      int           // see [translator.keys]
	declared *capture.Type // of the column that it comes from; may be nil
	filtered bool          // it comes from a view with [Query.filtered]
	null     bool          // it may be null
	zoned    bool          // a timestamp with a time zone
	nonzero  bool          // a number that is never 0
	fields   *fields       // of an interval that this query calculates; its edit sets them

	constant bool
	text     string // of a constant

	scale    int   // the most digits after the point
	ragged   bool  // some rows have fewer
	float    bool  // SQLite has it as a float in all rows
	deferred []int // the keys of the expressions whose deferred edits make it exact

	collation *capture.Collation // nil for the database's
	numerals  bool               // all collations agree on these strings
	// MySQL compares bytes only if a string comes from a table. Otherwise it uses the collation of the connection.
	stored   bool
	literals []string // of which it is made
	computed bool     // it may be another string than those
}

// String returns the type, for messages.
func (v value) String() string {
	switch {
	case v.kind == literal:
		return "'" + v.text + "'"
	case v.kind.counted():
		return "interval"
	case v.kind == unrounded:
		return "float::numeric"
	case oneOf(v.kind, enum, other) && v.declared != nil:
		return v.declared.SQL
	}
	return string(v.kind)
}

func ofColumn(c *capture.Column) value {
	typ := &c.Type
	v := value{kind: other, declared: typ, null: !c.NotNull, zoned: typ.Name == "timestamptz", collation: typ.Collation}
	switch {
	case typ.Array:
	case typ.Labels != nil:
		v.kind = enum
	case typ.Extension == "citext":
		v.kind = citext
	case typ.Schema == "pg_catalog":
		v.kind = cmp.Or(kinds[typ.Name], other)
	}
	if v.kind == numeric {
		v.scale = min(int(typ.Modifier-4)&0x7ff, anyScale) // also without a modifier, and with a negative scale
		v.ragged = v.scale > 30
	}
	v.float = oneOf(v.kind, single, float) || v.scale > 0 && (!v.ragged || typ.Modifier < 0)
	v.stored = oneOf(v.kind, text, char, citext, enum, "uuid", "time")
	return v
}

// merged returns what is known about a value that is one of several.
func merged(all []value) value {
	out := value{float: true, numerals: true}
	for _, v := range all {
		out.declared = cmp.Or(out.declared, v.declared)
		out.null = out.null || v.null
		out.zoned = out.zoned || v.zoned
		out.scale = max(out.scale, v.scale)
		out.ragged = out.ragged || v.ragged
		out.float = out.float && (v.float || v.kind == null)
		out.deferred = xslices.AppendNew(out.deferred, v.deferred...)
		if out.collation == nil || v.collation != nil && v.collation.Name == "" { // that of COLLATE has no name, and wins
			out.collation = v.collation
		}
		out.numerals = out.numerals && v.numerals
		out.stored = out.stored || v.stored
		out.literals = xslices.AppendNew(out.literals, v.literals...)
		out.computed = out.computed || v.computed
	}
	return out
}

func isFloat(v value) bool { return v.float }

func hasKind(all []value, some ...kind) bool {
	return slices.ContainsFunc(all, func(v value) bool { return oneOf(v.kind, some...) })
}

// digitsOf returns the second argument as a number, or 0.
func digitsOf(args []value) (digits int) {
	if len(args) > 1 {
		digits, _ = strconv.Atoi(args[1].text)
	}
	return digits
}

// resultOf returns what is known about the result of a call.
func (r rule) resultOf(args []value) value {
	v := merged(args)
	v.kind = r.result
	v.null = v.null && !r.traits.has(total) || r.traits.has(partial)
	if oneOf(r.name, "coalesce", "greatest", "least") {
		v.null = !slices.ContainsFunc(args, func(arg value) bool { return !arg.null })
	}
	picks := r.traits.has(chooses | equates | orders)
	switch {
	case picks:
		v.ragged = v.ragged || slices.ContainsFunc(args, func(arg value) bool { return arg.scale != v.scale })
	case r.traits.has(divides), v.kind == unrounded, v.kind == numeric && hasKind(args, text):
		v.scale = anyScale
		v.ragged = true
		v.float = true
	case r.traits.has(rounds):
		v.scale = digitsOf(args)
		v.ragged = false
	case r.traits.has(micro):
		v.scale = 6
		v.ragged = true
	default:
		v.float = slices.ContainsFunc(args, isFloat) || r.name == "::float"
		if r.name == "*" {
			v.scale = min(args[0].scale+args[1].scale, anyScale)
		}
	}
	v.computed = v.computed || !picks
	v.numerals = v.numerals && picks || r.name == "to_char" && isoPeriod.MatchString(args[1].text)
	if r.name == "sign" || r.name == "::numeric" && picks { // SQLite may return an integer
		v.float = false
	}
	switch out := (value{kind: v.kind, null: v.null}); v.kind {
	case boolean, integer, bigint, date, duration, interval:
		return out
	case timestamp:
		out.zoned = v.zoned
		return out
	case numeric, float:
		v.literals = nil
	}
	return v
}
