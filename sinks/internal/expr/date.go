package expr

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	_ "time/tzdata" // for machines without zone files

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// Date is a day without a time, as the number of days since 1970-01-01.
type Date int64

// DateType is the type of dates in expressions.
var DateType = types.NewOpaqueType("date").WithTraits(traits.ComparerType)

// ConvertToNative implements [ref.Val].
func (d Date) ConvertToNative(reflect.Type) (any, error) { return nil, errConvert }

// ConvertToType implements [ref.Val].
func (d Date) ConvertToType(t ref.Type) ref.Val {
	switch t {
	case types.StringType:
		return types.String(d.String())
	case types.TypeType:
		return DateType
	case DateType:
		return d
	}
	return types.NewErr("a date can't be converted to %s", t.TypeName())
}

// Equal implements [ref.Val].
func (d Date) Equal(other ref.Val) ref.Val {
	o, is := other.(Date)
	return types.Bool(is && o == d)
}

// Compare implements [traits.Comparer].
func (d Date) Compare(other ref.Val) ref.Val {
	o, is := other.(Date)
	if !is {
		return types.MaybeNoSuchOverloadErr(other)
	}
	return types.Int(d).Compare(types.Int(o))
}

// Type implements [ref.Val].
func (d Date) Type() ref.Type { return DateType }

// Value implements [ref.Val].
func (d Date) Value() any { return d }

// String returns the date as YYYY-MM-DD.
func (d Date) String() string { return d.time().Format(time.DateOnly) }

// time returns the beginning of the day in UTC.
func (d Date) time() time.Time { return time.Unix(int64(d)*secondsPerDay, 0).UTC() }

// InRange reports whether the date is in the years 0 to 9999, which all databases can store.
func (d Date) InRange() bool { return d >= -719528 && d <= 2932896 }

const secondsPerDay = 24 * 60 * 60

// ParseDate reads a date of the form YYYY-MM-DD.
func ParseDate(text string) (Date, error) {
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return 0, errors.New("a date has the form YYYY-MM-DD")
	}
	return Date(t.Unix() / secondsPerDay), nil
}

// dateOf returns the day of a time in its own zone.
func dateOf(t time.Time) Date {
	y, m, d := t.Date()
	return Date(time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Unix() / secondsPerDay)
}

func dateArithmetic(name string, a, b *node) *node {
	if name == operators.Add && b.is(DateType) {
		a, b = b, a
	}
	switch {
	case !a.is(DateType) || name != operators.Add && name != operators.Subtract:
		return nil
	case b.is(DateType) && name == operators.Subtract:
		return strict2(static{cel: types.IntType}, a, b, func(x, y ref.Val) ref.Val { return types.Int(x.(Date) - y.(Date)) })
	case b.is(types.IntType):
		return strict2(static{cel: DateType}, a, b, func(x, y ref.Val) ref.Val {
			day, is := integerArithmetic[name](types.Int(x.(Date)), y).(types.Int)
			if !is || !Date(day).InRange() {
				return types.NewErr("the date is not in the years 0 to 9999")
			}
			return Date(day)
		})
	}
	return nil
}

// timeLayouts are the forms of a time that are read besides RFC 3339. Each may have a fraction of a second.
var timeLayouts = [...]string{
	"2006-01-02T15:04:05", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z07:00:00",
	"2006-01-02T15:04:05 Z07:00", "2006-01-02T15:04:05 Z0700", "2006-01-02T15:04:05 UTC", "2006-01-02T15:04:05 Z0700 MST",
	"2006-01-02T15:04", "2006-01-02T15:04Z07:00", time.DateOnly,
}

// ParseTime reads a time that begins with YYYY-MM-DD, in the usual forms. Without a zone, it is in UTC.
func ParseTime(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err == nil {
		return t, nil
	}
	if at := len(time.DateOnly); len(text) > at && text[at] == ' ' {
		text = text[:at] + "T" + text[at+1:]
	}
	text = strings.ToUpper(text)
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return t, errors.New("a time has a form such as 2026-03-01T10:00:00Z or 2026-03-01 10:00:00+01")
}

// zoneOf returns a time zone by its name. It refuses the machine's own, which differs between machines.
func zoneOf(name string) (*time.Location, error) {
	if name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("time zone %q depends on the machine: name one, such as Europe/Prague", name)
	}
	if offset, err := time.Parse("Z07:00", name); err == nil {
		_, seconds := offset.Zone()
		return time.FixedZone(name, seconds), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("time zone %q is not known", name)
	}
	return zone, nil
}

// inZone returns the Go function for day(time, zone), or for a method such as time.getHours(zone).
func (c *compiler) inZone(x ast.Expr, name string, zone *node) func([]ref.Val) ref.Val {
	standard, find := c.env.binding(name, name), zoneOf
	fixed, isFixed := zone.constant.(types.String)
	if found, err := zoneOf(string(fixed)); isFixed && err != nil && !strings.Contains(string(fixed), ":") {
		c.fail(x, "%v", err)
		return nil
	} else if isFixed {
		find = func(string) (*time.Location, error) { return found, err }
	}
	return func(args []ref.Val) ref.Val {
		text := string(args[1].(types.String))
		if name != "day" && strings.Contains(text, ":") { // CEL reads more forms of an offset
			return standard(args)
		}
		zone, err := find(text)
		if err != nil {
			return types.WrapErr(err)
		}
		at := args[0].(types.Timestamp).In(zone)
		if name == "day" {
			return dateOf(at)
		}
		_, offset := at.Zone()
		return standard([]ref.Val{types.Timestamp{Time: at.UTC().Add(time.Duration(offset) * time.Second)}})
	}
}
