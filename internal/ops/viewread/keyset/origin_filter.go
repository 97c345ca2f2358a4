package keyset

import (
	"errors"
	"math"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// equalsOrigin returns the condition for a filter that the database would not compare as the source does, or "".
func (s *statement) equalsOrigin(f *Field, text string) (string, error) {
	o := f.origin
	column := f.SQL
	if f.class == Other {
		column = selected(s.dialect, f)
	}
	among := func(spellings ...any) string {
		return column + " IN (" + strings.Join(xslices.Map(append(spellings, text), s.bind), ", ") + ")"
	}
	at, notTime := time.Parse(time.RFC3339Nano, text)
	switch {
	case o.Type == "" && notTime == nil && s.dialect == sqldialect.SQLite && (f.Type == Any || f.Type == Text) && at.Nanosecond()%1000 == 0:
		return among(at.UTC().Format(schema.TimeLayout)), nil // it may be a time
	case o.native(s.dialect):
		return f.SQL + " = " + s.bind(text), nil
	case o.Array:
		return among(), nil
	case o.Name == "citext":
		return "lower(" + column + ") = lower(" + s.bind(text) + ")", nil
	case o.Name == "inet", o.Name == "cidr":
		spellings, err := addressSpellings(text)
		return among(spellings...), err
	case o.Name == "time" && text != "24:00:00":
		at, err := time.Parse(time.TimeOnly, text)
		if err != nil {
			return "", errors.New("a time of day such as 10:00:00")
		}
		return among(at.Format(time.TimeOnly + ".999999999")), nil
	case o.Name == "float4", o.Type == Decimal && o.Scale != 0 && f.class != Decimal && f.class != Text:
		return s.equalsRounded(f, text)
	case o.Type == f.class:
	case o.Type == Timestamp: // a literal or a function of the database has the form of SQL
		_, err := s.argument(Timestamp, text)
		in := at.UTC().Format
		return among(in(schema.TimeLayout), in(time.RFC3339Nano), in(time.DateTime+".999999"), in(time.DateTime+".000000")), err
	case o.Type == Bool, o.Type == Date, o.Type == UUID, o.Type == Bytes, o.Type == Float:
		arg, err := s.argument(o.Type, text)
		return column + " = " + s.bind(arg), err
	case f.class == Any && (o.Type == Integer || o.Type == Decimal):
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			return "", errors.New("a number")
		}
	}
	return "", nil
}

// typedText matches what may be an array or a range, a fraction, an address or a time, a UUID, or base64.
var typedText = regexp.MustCompile(`^[{[(]|\d[.:]\d|::|^[[:xdigit:]]{8}(-[[:xdigit:]]+){4}$|=$`)

// mayMiss reports whether a filter must not give an empty page, because a row may have its value in another spelling.
func (f *Field) mayMiss(d sqldialect.Dialect, text string) bool {
	return f.hasOrigin && f.origin.opaque() && !f.origin.native(d) || f.untyped && typedText.MatchString(text)
}

// addressSpellings returns the ways in which PostgreSQL writes an address.
func addressSpellings(text string) ([]any, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		text += "/" + strconv.Itoa(a.BitLen())
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return nil, errors.New("an address such as 10.0.0.1 or 10.0.0.0/8")
	}
	if p.IsSingleIP() {
		return []any{p.String(), p.Addr().String()}, nil
	}
	return []any{p.String()}, nil
}

// equalsRounded returns the condition for the floats that stand for a real or a decimal.
func (s *statement) equalsRounded(f *Field, text string) (string, error) {
	x, err := strconv.ParseFloat(text, 64)
	single := f.origin.Type == Float
	switch {
	case err != nil:
		return "", errors.New("a number")
	case math.IsNaN(x), math.IsInf(x, 0):
		return "", nil
	case single && (math.IsInf(float64(float32(x)), 0) || x != 0 && float32(x) == 0):
		return "", errors.New("a number that a real can hold")
	case s.dialect == sqldialect.PostgreSQL:
		return "", nil
	case single:
		halfway := func(to float32) float64 { return (float64(float32(x)) + float64(math.Nextafter32(float32(x), to))) / 2 }
		return f.SQL + " BETWEEN " + s.bind(halfway(-math.MaxFloat32)) + " AND " + s.bind(halfway(math.MaxFloat32)), nil
	case math.Abs(x) > safeMax: // SQLite may have it as an integer
		return s.equalsAny(f, strings.TrimSuffix(decimalText.ReplaceAllString(text, "$1$2.$3"), ".")), nil
	}
	_, tolerance := f.origin.meant(x)
	low := math.Nextafter(x-tolerance, math.Inf(-1))
	high := math.Nextafter(x+tolerance, math.Inf(1))
	return f.SQL + " BETWEEN " + s.bind(low) + " AND " + s.bind(high), nil
}
