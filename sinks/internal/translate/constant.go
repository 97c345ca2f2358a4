package translate

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

var (
	plainNumber  = regexp.MustCompile(`^-?(?:\d+\.?\d*|\.\d+)$`)
	plainUUID    = regexp.MustCompile(`^[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	plainPeriod  = regexp.MustCompile(`^\d{4}(?:-\d\d){0,2}$`)
	plainTime    = regexp.MustCompile(`^[\d-]+(?:[ T][\d:]+(?:\.\d{1,6})?)?$`)
	caseless     = regexp.MustCompile(`^[^A-Za-z\\]*$`)
	plainClock   = regexp.MustCompile(`^(?:0|(\d+):(\d\d)(?::(\d\d))?)$`)
	intervalPart = regexp.MustCompile(`\s*([+-]?\d{1,9})\s*([a-z]+?)s?\b`)

	truths    = map[string]string{"t": "TRUE", "true": "TRUE", "f": "FALSE", "false": "FALSE"}
	intervals = map[kind]map[string]int64{
		months:  {"year": 12, "month": 1, "mon": 1},
		seconds: {"week": 604800, "day": 86400, "d": 86400, "hour": 3600, "h": 3600, "minute": 60, "min": 60, "second": 1, "sec": 1, "s": 1},
	}
)

func (t *translator) constant(n *ast.Node) value {
	switch c := n.GetAConst(); {
	case c.Isnull:
		return value{kind: null, null: true, numerals: true}
	case c.GetBoolval() != nil:
		return value{kind: boolean}
	case c.GetSval() != nil:
		s := c.GetSval().Sval
		return value{kind: literal, constant: true, text: s, literals: []string{s}, numerals: plainPeriod.MatchString(s)}
	case c.GetIval() != nil:
		return number(strconv.Itoa(int(c.GetIval().Ival)))
	case plainNumber.MatchString(c.GetFval().GetFval()):
		return number(c.GetFval().Fval)
	}
	return t.refuse(n, "this constant", "write it with decimal digits, and without an exponent")
}

func number(digits string) value {
	_, fraction, point := strings.Cut(digits, ".")
	v := value{kind: numeric, constant: true, text: digits, scale: len(fraction), float: point, nonzero: strings.Trim(digits, "-.0") != ""}
	if _, err := strconv.ParseInt(digits, 10, 32); err == nil {
		v.kind = integer
	} else if _, err := strconv.ParseInt(digits, 10, 64); err == nil {
		v.kind = bigint
	}
	return v
}

// is reports whether a value can be an argument without a conversion.
func (v value) is(param kind) bool {
	switch {
	case param == "digits", param == "positive":
		return v.constant && v.kind == integer && v.text[0] != '-' && (param == "digits" || v.text != "0")
	case param == "pattern", param == "caseless":
		return v.kind == literal && (param == "pattern" || caseless.MatchString(v.text))
	case param == "1", param == "2":
		return v.constant && v.kind == integer && v.text == string(param)
	case param == "letter":
		return v.kind == literal && len(v.text) == 1
	case param == "format":
		_, known := timeFormat(v.text, false)
		return v.kind == literal && known
	case param[0] == '\'':
		return v.kind == literal && strings.EqualFold(v.String(), string(param))
	case v.kind == literal, v.constant && v.kind == seconds && param == interval:
		_, valid := read(v.text, param, false)
		return valid
	}
	return v.kind == param || v.kind == null
}

// read returns a literal as SQLite stores it. It knows only the usual forms.
func read(s string, k kind, zoned bool) (stored string, valid bool) {
	switch k {
	case text, "string", enum, citext, other:
		return s, true
	case char:
		return strings.TrimRight(s, " "), true
	case boolean:
		return truths[s], truths[s] != ""
	case integer, bigint, numeric, float:
		return s, plainNumber.MatchString(s) && (oneOf(k, numeric, float) || !strings.Contains(s, "."))
	case "uuid":
		return strings.ToLower(s), plainUUID.MatchString(s)
	case "time":
		at, valid := readTime("2000-01-01 "+s, false)
		return at.Format("15:04:05.999999"), valid
	case date:
		at, valid := readTime(s, false)
		return at.Format(time.DateOnly), valid
	case timestamp:
		at, valid := readTime(s, zoned)
		return at.Format(schema.TimeLayout), valid
	case interval: // only one of less than a day
		stored, valid = read(s, seconds, false)
		count, _ := strconv.ParseInt(stored, 10, 64)
		return time.Unix(count, 0).UTC().Format(time.TimeOnly), valid && count >= 0 && count < 86400
	case seconds, months:
		s = plainClock.ReplaceAllString(s, "0${1}h 0${2}min 0${3}s")
		return readInterval(strings.ToLower(s), intervals[k])
	case duration:
		stored, valid = read(s, seconds, false)
		return stored + "000000", valid
	}
	return "", false
}

// readTime reads a time. A type without a zone ignores the zone of its literals.
func readTime(s string, zoned bool) (_ time.Time, valid bool) {
	for _, clock := range []string{"", " 15:04", " 15:04:05", "T15:04", "T15:04:05"} {
		for _, zone := range []string{"", "Z07", "Z07:00", " Z07", " Z07:00", " UTC"} {
			if at, err := time.Parse("2006-1-2"+clock+zone, s); err == nil {
				if zoned {
					at = at.UTC()
				}
				return at, at.Nanosecond()%1000 == 0
			}
		}
	}
	return time.Time{}, false
}

func readInterval(s string, units map[string]int64) (_ string, valid bool) {
	var sum int64
	parts := intervalPart.FindAllStringSubmatch(s, -1)
	for i, part := range parts {
		count, _ := strconv.ParseInt(part[1], 10, 64)
		if units[part[2]] == 0 || i > 0 && sum < 0 { // IntervalStyle decides whether the first sign applies to all
			return "", false
		}
		sum += count * units[part[2]]
	}
	return strconv.FormatInt(sum, 10), parts != nil && intervalPart.ReplaceAllString(s, "") == ""
}

// spell writes a constant as the target has values of a kind. With lenient, a time may stay in a shorter form.
func (t *translator) spell(v value, to kind, zoned, lenient bool) value {
	stored, valid := read(v.text, to, zoned)
	if !valid { // it is a unit or a pattern
		return v
	}
	bare := v.kind == literal
	v.kind = to
	sql := t.dialect.QuoteText(stored)
	switch {
	case oneOf(to, boolean, integer, bigint, numeric, float), to.counted():
		sql = "(" + stored + ")"
		v.scale = number(stored).scale
	case to == timestamp && lenient && (v.text == stored[:len(time.DateOnly)] || t.mysql() && plainTime.MatchString(v.text)):
		return v
	case to == timestamp && t.mysql():
		sql = "CAST(" + strings.NewReplacer("T", " ", "Z", "").Replace(sql) + " AS datetime(6))"
	case to == date && t.mysql() && !lenient:
		sql = "CAST(" + sql + " AS date)"
	case stored == v.text && bare:
		return v
	}
	t.Edits = append(t.Edits, func(e resolve.Editor) {
		replace(e, v.node, sql)
		e.Translated(v.node.GetTypeCast().GetLocation())
	})
	return v
}
