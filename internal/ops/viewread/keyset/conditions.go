package keyset

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// statement collects the arguments of a query. Its conditions must be written in the order in which they are made.
type statement struct {
	dialect sqldialect.Dialect
	args    []any
}

// bind returns the placeholder for an argument. PostgreSQL gets strings, and infers their types.
func (s *statement) bind(arg any) string {
	s.args = append(s.args, arg)
	if s.dialect == sqldialect.PostgreSQL {
		return "$" + strconv.Itoa(len(s.args))
	}
	return "?"
}

// equals returns the condition for a filter.
func (s *statement) equals(f *Field, filter Filter) (string, error) {
	if filter.Null {
		return f.SQL + " IS NULL", nil
	}
	text := filter.Value
	if !utf8.ValidString(text) || strings.IndexByte(text, 0) >= 0 {
		return "", errors.New("a string of UTF-8 without the character 0")
	}
	if condition, err := s.equalsOrigin(f, text); condition != "" || err != nil {
		return condition, err
	}
	if f.class == Any && f.Type != JSON {
		return s.equalsAny(f, text), nil
	}
	switch f.Type {
	case Integer, Decimal:
		return s.equalsNumber(f, text)
	case JSON:
		return "", errors.New("null: JSON can't be compared")
	case Other:
		if f.class == Other {
			return selected(s.dialect, f) + " = " + s.bind(text), nil
		}
	default:
	}
	arg, err := s.argument(f.Type, text)
	if err != nil {
		return "", err
	}
	return f.SQL + " = " + s.bind(arg), nil
}

// argument reads a value of a filter. The error says what it should be.
func (s *statement) argument(t Type, text string) (any, error) {
	postgres := s.dialect == sqldialect.PostgreSQL
	parse := func(kind schema.Kind, want string) (any, error) {
		typ := &schema.Type{Kind: kind}
		v, err := schema.ParseValue(text, typ)
		switch {
		case err != nil:
			return nil, errors.New(want)
		case postgres:
			return v.Format(typ), nil
		case kind == schema.Float64 && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) && s.dialect == sqldialect.MySQL):
			return nil, nil // no row has it
		}
		return s.dialect.Argument(v, typ), nil
	}
	switch t {
	case Bool:
		return parse(schema.Bool, "true or false")
	case Float:
		return parse(schema.Float64, "a number")
	case Date:
		return parse(schema.Date, "a date such as 2026-03-01")
	case UUID:
		return parse(schema.UUID, "a UUID")
	case Timestamp:
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil && at.Nanosecond()%1000 != 0 {
			return nil, errors.New("a time with at most six digits after the point")
		}
		return parse(schema.Timestamp, "a time such as 2026-03-01T10:00:00Z")
	case Bytes:
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, errors.New("base64")
		}
		return b, nil
	default:
		return text, nil
	}
}

// decimalText matches the numbers that every database compares exactly.
var decimalText = regexp.MustCompile(`^(-?)0*(\d{1,65})(?:\.(\d{0,38}?)0*)?$`)

func (s *statement) equalsNumber(f *Field, text string) (string, error) {
	if n, is := map[string]string{"false": "0", "true": "1"}[text]; is && s.dialect == sqldialect.SQLite && f.Type == Integer {
		text = n // a view can't tell a bool there
	}
	parts := decimalText.FindStringSubmatch(text)
	switch {
	case f.Type == Integer && (parts == nil || parts[3] != ""):
		return "", errors.New("an integer")
	case parts == nil || len(parts[2])+len(parts[3]) > 65:
		return "", errors.New("a number such as -12.50, with at most 65 digits")
	}
	whole, fraction := parts[1]+parts[2], parts[3]
	if whole == "-0" && fraction == "" {
		whole = "0"
	}
	exact := whole + "." + fraction
	n, err := strconv.ParseInt(whole, 10, 64)
	small := err == nil && fraction == ""
	switch {
	case f.textDecimal(): // it may end with any number of zeros; the range is for the index
		return fmt.Sprintf("(%[1]s = %[2]s OR %[1]s >= %[3]s AND %[1]s < %[4]s AND rtrim(%[1]s, '0') = %[5]s)",
			f.SQL, s.bind(strings.TrimSuffix(exact, ".")), s.bind(exact), s.bind(exact+"1"), s.bind(exact)), nil
	case s.dialect == sqldialect.PostgreSQL && small:
		return f.SQL + " = CAST(" + s.bind(whole) + " AS bigint)", nil
	case s.dialect == sqldialect.PostgreSQL && f.class != Integer: // an index of integers finds no numeric
		return f.SQL + " = CAST(" + s.bind(exact) + " AS numeric)", nil
	case s.dialect != sqldialect.MySQL && !small:
		return "1 = 0", nil
	case f.class != Decimal && small:
		return f.SQL + " = " + s.bind(n), nil
	case int64(len(fraction)) > f.scale:
		return "1 = 0", nil
	}
	column := f.SQL
	if !f.Stored { // a quotient has more digits than it shows
		column = fmt.Sprintf("CAST(%s AS DECIMAL(65, %d))", column, f.scale)
	}
	return fmt.Sprintf("%s = CAST(%s AS DECIMAL(65, %d))", column, s.bind(strings.TrimSuffix(exact, ".")), len(fraction)), nil
}

// equalsAny returns the condition for a column of SQLite that may have strings and numbers.
func (s *statement) equalsAny(f *Field, text string) string {
	places := s.bind(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		places += ", " + s.bind(n)
	} else if x, err := strconv.ParseFloat(text, 64); err == nil {
		places += ", " + s.bind(x)
	} else if text == "true" || text == "false" {
		places += ", " + s.bind(text == "true")
	}
	return f.SQL + " IN (" + places + ")"
}

// compare returns a comparison of a term with a value of a cursor, which is not null.
func (s *statement) compare(t *term, operator string, v value) string {
	place := s.bind(v.argument())
	if s.dialect == sqldialect.MySQL && (t.class == Decimal || t.class == Integer && v.kind == textValue) { // a string would become a float
		place = fmt.Sprintf("CAST(%s AS DECIMAL(65, %d))", place, t.scale)
	}
	return t.SQL + " " + operator + " " + place
}

// after returns the condition for the rows that come after some values. With copies, those that have
// these values are among them. With partly, it leaves out the rows of [rest].
func (s *statement) after(terms []term, values []value, copies, partly bool) string {
	if len(values) == 0 {
		return map[bool]string{true: "1 = 1", false: "1 = 0"}[copies]
	}
	t, v := &terms[0], values[0]
	var condition string
	if v.kind == nullValue {
		condition = t.SQL + " IS NULL AND " + s.after(terms[1:], values[1:], copies, false)
	} else {
		operator := map[bool]string{false: ">", true: "<"}[t.descending]
		condition = s.compare(t, operator+"=", v) // an index can begin here
		condition += " AND (" + s.compare(t, operator, v)
		condition += " OR " + s.after(terms[1:], values[1:], copies, false) + ")"
	}
	if others := rest(t, v); others != "" && !partly {
		condition += " OR " + others
	}
	return "(" + condition + ")"
}

// rest returns the condition for the rows beyond the border between null and the other values, if that
// comes after a value. With OR, no database would make a range of an index of them.
func rest(t *term, v value) string {
	switch {
	case v.kind == nullValue && t.nullsFirst:
		return t.SQL + " IS NOT NULL"
	case v.kind != nullValue && !t.nullsFirst && !t.NotNull:
		return t.SQL + " IS NULL"
	}
	return ""
}
