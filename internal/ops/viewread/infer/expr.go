package infer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

type origin = keyset.Origin

// The names of the constants that take their type from other values.
const (
	null    = "null"
	word    = "word"    // a string that may be a label
	literal = "literal" // a string that may also be a time or JSON
)

// results has the constants, operators and functions whose type does not depend on their arguments.
var results = map[string]string{
	"bool":   "boolean = == <> != < <= > >= <=> is in between like similar regexp ~ ~* !~ !~* and or not any all bool_and bool_or every starts_with",
	"int8":   "integer count row_number rank dense_rank ntile length char_length octet_length strpos position instr grouping div",
	"float8": "date_part percent_rank cume_dist",
	"text":   "|| lower upper trim btrim ltrim rtrim replace concat concat_ws left right string_agg group_concat to_char strftime",
	"date":   "date current_date",
	"json": "-> #> json json_object json_array json_group_array json_group_object json_arrayagg json_objectagg " +
		"to_json to_jsonb json_agg jsonb_agg json_build_object jsonb_build_object json_build_array jsonb_build_array",
	"timestamp": "now current_timestamp localtimestamp date_trunc timezone",
}

var (
	typeSize      = regexp.MustCompile(`\([\d, ]+\)`)
	literalStart  = regexp.MustCompile(`^'[\d{[]`)
	fractionField = regexp.MustCompile(`(?i)second|epoch|julian`)
	caseResult    = regexp.MustCompile(`(?i)\b(then|else)\b`)
)

func among(name, names string) bool { return slices.Contains(strings.Fields(names), name) }

func decimal(scale int) origin { return origin{Type: keyset.Decimal, Scale: scale} }

func (s scope) typeOf(e *sqltree.Expr) origin {
	text := strings.Join(e.Text, "")
	switch {
	case e.Kind == sqltree.Column:
		return first(slices.DeleteFunc(slices.Clone(s.columns), func(c Column) bool { return !c.in(e.Table) || !strings.EqualFold(c.Name, e.Name) }))
	case e.Kind == sqltree.Subquery && e.Name == "scalar":
		return first(s.query(e.Query))
	case e.Kind == sqltree.Subquery && e.Name != "array":
		return keyset.OriginOf("bool")
	case e.Kind == sqltree.Cast:
		return s.cast(e, keyset.OriginOf(e.Name+typeSize.FindString(text)))
	case e.Kind == sqltree.Case:
		t := origin{Name: null}
		for i, arg := range e.Args {
			if caseResult.MatchString(e.Text[i]) {
				t = common(t, s.typeOf(arg))
			}
		}
		return t
	case e.Name == null:
		return origin{Name: null}
	case e.Name == "string" && literalStart.MatchString(text):
		return origin{Type: keyset.Text, Name: literal}
	case e.Name == "string":
		return origin{Type: keyset.Text, Name: word}
	case e.Name == "decimal":
		return decimal(len(text) - 1 - strings.Index(text, "."))
	case e.Name == "extract" && fractionField.MatchString(text):
		return decimal(keyset.AnyScale)
	case e.Name == "extract":
		return decimal(0)
	}
	for name, names := range results {
		if among(e.Name, names) {
			return keyset.OriginOf(name)
		}
	}
	if len(e.Args) == 0 {
		return origin{}
	}
	return computed(e, xslices.Map(e.Args, s.typeOf))
}

func first(columns []Column) origin {
	if len(columns) == 0 {
		return origin{}
	}
	return columns[0].Origin
}

func (s scope) cast(e *sqltree.Expr, to origin) origin {
	switch from := s.typeOf(e.Args[0]); {
	case among(to.Name, "interval time inet"):
	case to.Type == keyset.Other && from.Type == keyset.Text: // perhaps a label
		return from
	case to.Type == keyset.Other:
		return origin{}
	case to.Name == "float4": // SQLite's REAL is a double
		return keyset.OriginOf("float8")
	case to.Scale == keyset.AnyScale && exact(from):
		return decimal(from.Scale)
	}
	return to
}

// computed returns the type of an operator or a function that depends on its arguments.
func computed(e *sqltree.Expr, args []origin) origin {
	a := args[0]
	switch {
	case among(e.Name, "coalesce ifnull greatest least min max"):
		return common(args...)
	case among(e.Name, "if iif"):
		return common(args[1:]...)
	case among(e.Name, "lag lead") && len(args) == 3:
		return common(a, args[2])
	case among(e.Name, "nullif lag lead first_value last_value nth_value any_value"):
		return a
	case among(e.Name, "substr substring") && (a.Type == keyset.Text || a.Type == keyset.Bytes):
		return origin{Type: a.Type}
	case among(e.Name, "+ - * / % mod") && len(args) == 2:
		return arithmetic(e.Name, a, args[1])
	case !number(a):
	case among(e.Name, "+ - abs sum"):
		return a
	case a.Type == keyset.Float && among(e.Name, "avg round"),
		a.Type != keyset.Decimal && len(args) == 1 && among(e.Name, "round trunc floor ceil ceiling sqrt ln exp"),
		common(args...).Type != keyset.Decimal && among(e.Name, "^ power pow"):
		return keyset.OriginOf("float8")
	case among(e.Name, "avg sqrt ln exp ^ power pow"):
		return decimal(keyset.AnyScale)
	case among(e.Name, "round trunc floor ceil ceiling") && len(args) == 1:
		return decimal(0)
	case among(e.Name, "round trunc truncate") && len(args) == 2 && e.Args[1].Name == "integer":
		scale, _ := strconv.ParseInt(strings.Join(e.Args[1].Text, ""), 10, 8) // a larger one is cut
		return decimal(max(0, int(scale)))
	}
	return origin{}
}

func exact(t origin) bool  { return !t.Array && (t.Type == keyset.Integer || t.Type == keyset.Decimal) }
func number(t origin) bool { return exact(t) || !t.Array && t.Type == keyset.Float }
func moment(t origin) bool { return t.Type == keyset.Date || t.Type == keyset.Timestamp }

func arithmetic(operator string, a, b origin) origin {
	if moment(b) {
		a, b = b, a
	}
	switch t := common(a, b); {
	case t.Type == keyset.Date:
		return keyset.OriginOf("int8")
	case a.Type == keyset.Date && b.Type == keyset.Integer:
		return a
	case moment(a) && (b.Name == "interval" || operator == "+" && !number(b)):
		return keyset.OriginOf("timestamp")
	case operator == "*" && (a.Name == "interval" || b.Name == "interval"):
		return keyset.OriginOf("interval")
	case !number(t):
		return origin{}
	case t.Type == keyset.Float && a.Name != b.Name:
		return keyset.OriginOf("float8")
	case t.Type == keyset.Decimal && operator == "/":
		return decimal(keyset.AnyScale)
	case t.Scale > 0 && operator == "*":
		return decimal(a.Scale + b.Scale)
	default:
		return t
	}
}

// common returns the type that has the values of several.
func common(all ...origin) origin {
	t := origin{Name: null}
	for _, other := range all {
		switch {
		case yields(t, other):
			t = other
		case yields(other, t):
		case t.Type != other.Type || t.Array != other.Array:
			return origin{}
		}
	}
	return t
}

// yields reports whether a value of the type a takes the type b where both meet.
func yields(a, b origin) bool {
	switch {
	case a.Name == null:
		return true
	case a.Name == literal:
		return b.Name != null && !number(b)
	case a.Name == word:
		return b.Type == keyset.Other || b.Type == keyset.Text && b.Name != literal
	case a.Type == keyset.Decimal && b.Type == keyset.Decimal:
		return a.Scale != keyset.AnyScale && (b.Scale == keyset.AnyScale || b.Scale > a.Scale)
	case a.Type == keyset.Date:
		return b.Type == keyset.Timestamp
	case a.Type == keyset.Integer:
		return number(b)
	}
	return (exact(a) || a.Name == "float4") && b.Type == keyset.Float
}
