package expr

import (
	"fmt"
	"math"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/cockroachdb/apd/v3"
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// Function describes a function for the reference page.
type Function struct{ Name, Doc, Example string }

// Functions lists the functions that sinks add to those of CEL. All of them are pure, and their
// results must never change, because tables are rebuilt from old transactions.
func Functions() []Function {
	return []Function{
		{"date", "the date that a string of the form YYYY-MM-DD means, or the day of a time in UTC", `date("2026-03-01")`},
		{"day", "the day of a time in a time zone", `day(tx.time, "Europe/Prague")`},
		{"month", "the first day of a date's month", `month(d.booked_on)`},
		{"hour", "a time without its minutes", `hour(tx.time)`},
		{"year", "the year of a date, as a number", `year(d.booked_on)`},
		{"timestamp", "the time that a string means, or the beginning of a date in UTC", `timestamp(d.booked_on)`},
		{"lower", "a string in lower case, in any alphabet", `lower(d.city)`},
		{"upper", "a string in upper case, in which ß becomes SS", `upper(d.city)`},
		{"coalesce", "the first of its values that is not null", `coalesce(d.type, "OTHER")`},
		{"round", "a decimal with so many digits after the point, by default none; halves go away from zero", `round(d.net * 0.19, 2)`},
		{"abs", "a number without its sign", `abs(d.amount)`},
		{"decimal", "an integer as a decimal; or a string or a float64, rounded to the given number of digits after the point", `decimal(d.pieces) / 12`},
	}
}

// functions returns the functions that CEL's own checker knows, too: see [Program.Stated]. New ones go
// into ownFunction.
func functions() []cel.EnvOption {
	options := []cel.EnvOption{
		cel.Function(
			"date",
			cel.Overload("date_string", []*cel.Type{cel.StringType}, DateType, cel.UnaryBinding(func(v ref.Val) ref.Val {
				return result(ParseDate(string(v.(types.String))))
			})),
			cel.Overload("date_timestamp", []*cel.Type{cel.TimestampType}, DateType, cel.UnaryBinding(func(v ref.Val) ref.Val {
				return dateOf(v.(types.Timestamp).UTC())
			})),
		),
		cel.Function("day", cel.Overload("day_timestamp_zone", []*cel.Type{cel.TimestampType, cel.StringType}, DateType)), // see inZone
		cel.Function("month", cel.Overload("month_date", []*cel.Type{DateType}, DateType, cel.UnaryBinding(func(v ref.Val) ref.Val {
			return v.(Date) - Date(v.(Date).time().Day()-1)
		}))),
		cel.Function("hour", cel.Overload("hour_timestamp", []*cel.Type{cel.TimestampType}, cel.TimestampType, cel.UnaryBinding(func(v ref.Val) ref.Val {
			return types.Timestamp{Time: v.(types.Timestamp).Truncate(time.Hour)}
		}))),
		cel.Function("string", cel.Overload("string_date", []*cel.Type{DateType}, cel.StringType, cel.UnaryBinding(func(v ref.Val) ref.Val {
			return types.String(v.(Date).String())
		}))),
	}
	var coalesce []cel.FunctionOpt
	for _, t := range []*cel.Type{cel.IntType, cel.StringType, cel.BoolType, cel.DoubleType} {
		coalesce = append(coalesce, cel.Overload("coalesce_"+t.TypeName(), []*cel.Type{cel.NullableType(t), t}, t))
	}
	options = append(options, cel.Function("coalesce", coalesce...))
	for _, o := range []string{operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals} {
		options = append(options, cel.Function(o, cel.Overload(fmt.Sprintf("date%s", o), []*cel.Type{DateType, DateType}, cel.BoolType)))
	}
	return options
}

func result(d Date, err error) ref.Val {
	if err != nil {
		return types.WrapErr(err)
	}
	return d
}

// ownFunction compiles a call of what [functions] and CEL's library lack. For all else, it returns nil.
func (c *compiler) ownFunction(x ast.Expr, name string, args []*node) *node {
	switch {
	case name == "coalesce":
		return c.coalesce(args)
	case len(args) == 2 && (name == "round" || name == "decimal"), len(args) == 1 && name == "round":
		return c.round(x, name, args)
	case len(args) != 1:
		return nil
	}
	switch a := args[0]; name + " " + a.cel.TypeName() {
	case "lower string":
		return inCase(a, cases.Lower)
	case "upper string":
		return inCase(a, cases.Upper)
	case "year date":
		return strict1(static{cel: types.IntType}, a, func(v ref.Val) ref.Val { return types.Int(v.(Date).time().Year()) })
	case "timestamp date":
		return strict1(static{cel: types.TimestampType}, a, func(v ref.Val) ref.Val { return types.Timestamp{Time: v.(Date).time()} })
	case "decimal int", "decimal decimal", "decimal string", "decimal double":
		if n := asDecimal(a); n.is(DecimalType) {
			return strict1(n.static, n, func(v ref.Val) ref.Val { return v })
		}
		return c.fail(x, "say how many digits after the point the decimal has, as in decimal(d.price, 2)")
	case "int decimal":
		return strict1(static{cel: types.IntType}, a, func(v ref.Val) ref.Val { return v.ConvertToType(types.IntType) })
	case "double decimal":
		return strict1(static{cel: types.DoubleType}, a, func(v ref.Val) ref.Val { return v.ConvertToType(types.DoubleType) })
	case "string decimal":
		return c.asText(a)
	case operators.Negate + " decimal":
		return strict1(a.static, a, ofDecimal(func(out, a *apd.Decimal) { out.Neg(a) }))
	case operators.Negate + " int":
		subtract := integerArithmetic[operators.Subtract]
		return strict1(a.static, a, func(v ref.Val) ref.Val { return subtract(types.IntZero, v) })
	case "abs decimal":
		return strict1(a.static, a, ofDecimal(func(out, a *apd.Decimal) { out.Abs(a) }))
	case "abs double":
		return strict1(a.static, a, func(v ref.Val) ref.Val { return types.Double(math.Abs(float64(v.(types.Double)))) })
	case "abs int":
		return strict1(a.static, a, func(v ref.Val) ref.Val {
			if n, signed := v.(types.Int); signed && n < 0 {
				return n.Negate()
			}
			return v
		})
	}
	return nil
}

// inCase compiles lower(x) and upper(x). A Caser has state, so each evaluation makes its own.
func inCase(text *node, newCaser func(language.Tag, ...cases.Option) cases.Caser) *node {
	return strict1(static{cel: types.StringType}, text, func(v ref.Val) ref.Val {
		return types.String(newCaser(language.Und).String(string(v.(types.String))))
	})
}

// round compiles round(x), round(x, digits) and decimal(x, digits).
func (c *compiler) round(x ast.Expr, name string, args []*node) *node {
	scale, ok := types.IntZero, true
	if len(args) == 2 {
		scale, ok = args[1].constant.(types.Int)
	}
	if !ok || scale < 0 || scale > 38 {
		return c.fail(x, "%s needs the digits after the point as a number from 0 to 38", name)
	}
	n := asDecimal(args[0])
	if name == "decimal" && (n.is(types.StringType) || n.is(types.DoubleType)) {
		n = strict1(decimalOf(38, 0), n, func(v ref.Val) ref.Val { return ParseDecimal([]byte(v.ConvertToType(types.StringType).(types.String))) })
	}
	if !n.is(DecimalType) {
		return nil
	}
	return rounded(n, int(scale))
}
