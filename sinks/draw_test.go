package sinks

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// term is one expression, as a sink file has it and as SQL for PostgreSQL.
type term struct {
	cel, sql     string
	whole, scale int // of a number: at most so many digits before and after the point
}

// drawnField is a field of the drawn records. kind is the type of its terms.
type drawnField struct {
	name, typ, sql, kind string
	whole, scale         int
}

// Each of these is in a record twice: as it is, and as one that may be null, with _n after its name.
var drawnFields = []drawnField{
	{"big", "int64", "bigint", "int", 9, 0},
	{"few", "int32", "bigint", "int", 1, 0},
	{"price", "decimal(12,2)", "numeric", "decimal", 5, 2},
	{"rate", "decimal(5,4)", "numeric", "decimal", 1, 4},
	{"huge", "decimal(24,0)", "numeric", "decimal", 22, 0},
	{"ratio", "float64", "float8", "float", 0, 0},
	{"name", "text(20)", `text COLLATE "C"`, "text", 0, 0},
	{"flag", "bool", "boolean", "bool", 0, 0},
	{"born", "date", "date", "date", 0, 0},
	{"seen", "timestamp", "timestamptz", "time", 0, 0},
	{"token", "uuid", "uuid", "uuid", 0, 0},
	{"raw", "bytes(4)", "text", "bytes", 0, 0},
	{"extra", "json", "jsonb", "json", 0, 0},
}

var drawnTexts = []string{"", "a", "A", "a ", "ä", "ß", "ss", "😀", "10", "9", "O'Neil", `b\`, "100%"}

// drawer draws records and expressions. No expression fails for any record.
type drawer struct {
	*rand.Rand
	inLine bool // l is an element of d.lines
}

func oneOf[T any](d *drawer, all ...T) T { return all[d.IntN(len(all))] }

func (d *drawer) record() []byte {
	record := map[string]any{}
	for _, f := range drawnFields {
		record[f.name] = d.value(f)
		switch d.IntN(5) {
		case 0: // left out
		case 1:
			record[f.name+"_n"] = nil
		default:
			record[f.name+"_n"] = d.value(f)
		}
	}
	lines := []any{}
	for range d.IntN(4) {
		lines = append(lines, map[string]any{"few": d.value(drawnFields[1]), "price": d.value(drawnFields[2])})
	}
	record["lines"] = lines
	data, err := json.Marshal(record)
	if err != nil {
		panic(err)
	}
	return data
}

func (d *drawer) value(f drawnField) any {
	switch f.kind {
	case "int":
		return json.Number(d.number(f.whole, 0))
	case "decimal":
		n := d.number(f.whole, f.scale)
		return oneOf[any](d, n, json.Number(n))
	case "float":
		return oneOf(d, 0.1, 0.2, -2.5, 1e15, 3e-9, d.NormFloat64())
	case "text":
		return oneOf(d, drawnTexts...)
	case "bool":
		return d.IntN(2) == 0
	case "date":
		return d.day()
	case "time": // often near a change of the day, or of summer time
		at := oneOf(d, time.Date(2024, 3, 31, 1, 0, 0, 0, time.UTC), time.Date(2023, 11, 5, 6, 0, 0, 0, time.UTC), time.Unix(0, 0))
		at = at.Add(time.Duration(d.IntN(72)-36)*time.Hour + oneOf(d, 0, -time.Microsecond, time.Duration(d.IntN(3600e6))*time.Microsecond))
		layout := oneOf(d, time.RFC3339Nano, "2006-01-02 15:04:05.999999-07", "2006-01-02T15:04:05.000000-0700")
		return at.In(time.FixedZone("", 3600*(d.IntN(9)-4))).Format(layout)
	case "uuid":
		return fmt.Sprintf(oneOf(d, "%08x-0000-4000-8000-00000000000a", "%08X-0000-4000-8000-00000000000A"), 0xa+d.IntN(4))
	case "bytes":
		return oneOf(d, []byte{}, []byte{0}, []byte{0, 0}, []byte("'\\\xff"), []byte("a "))
	}
	return oneOf[any](d, map[string]any{"a": []any{1, "ä"}}, []any{}, "text", 7)
}

// number returns a number with at most so many digits. Some are drawn often, so that they are equal.
func (d *drawer) number(whole, scale int) string {
	if d.IntN(3) == 0 {
		return oneOf(d, "0", "1", "-1", "5")
	}
	digits := func(n int) (s string) {
		for range n {
			s += oneOf(d, "5", "9", "0", fmt.Sprint(d.IntN(10)))
		}
		return s
	}
	n := oneOf(d, "", "", "-") + fmt.Sprint(1+d.IntN(9)) + digits(d.IntN(whole))
	if fraction := digits(d.IntN(scale + 1)); fraction != "" {
		n += "." + fraction
	}
	return n
}

func (d *drawer) day() string {
	return oneOf(d, "2024-02-29", "2024-03-01", "2023-12-31", "1969-12-31", "1582-10-10", "9000-01-31", fmt.Sprintf("2024-03-%02d", 1+d.IntN(31)))
}

// of writes terms into the two forms of an expression.
func of(cel, sql string, args ...term) term {
	var cels, sqls []any
	for _, a := range args {
		cels, sqls = append(cels, a.cel), append(sqls, a.sql)
	}
	return term{cel: "(" + fmt.Sprintf(cel, cels...) + ")", sql: "(" + fmt.Sprintf(sql, sqls...) + ")"}
}

// same is of, for an expression that is written alike in both languages.
func same(form string, args ...term) term { return of(form, form, args...) }

func (x term) digits(whole, scale int) term {
	x.whole, x.scale = whole, scale
	return x
}

func (d *drawer) field(kind string, null bool) term {
	f := oneOf(d, slices.DeleteFunc(slices.Clone(drawnFields), func(f drawnField) bool { return f.kind != kind })...)
	name := "d." + f.name
	if null {
		name += "_n"
	} else if d.inLine && (f.name == "few" || f.name == "price") {
		name = "l." + f.name
	}
	if kind == "bytes" {
		return term{cel: name, sql: "decode(" + name + ", 'base64')"}
	}
	return term{name, name, f.whole, f.scale}
}

// literal returns a constant, or a field if the type has none.
func (d *drawer) literal(kind string) term {
	switch text := oneOf(d, drawnTexts...); kind {
	case "int":
		n := d.number(2, 0)
		return term{"(" + n + ")", "(" + n + ")::bigint", 2, 0}
	case "text":
		return term{cel: fmt.Sprintf("%q", text), sql: "('" + strings.ReplaceAll(text, "'", "''") + `'::text COLLATE "C")`}
	case "date":
		day := d.day()
		return term{cel: `date("` + day + `")`, sql: "DATE '" + day + "'"}
	}
	return d.field(kind, false)
}

// term draws an expression of a type. Its numbers have few enough digits for a column and a sum.
func (d *drawer) term(kind string, depth int) term {
	for {
		if x := d.anyTerm(kind, depth); x.whole+x.scale <= map[bool]int{true: 15, false: 30}[kind == "int"] && x.scale <= 20 {
			return x
		}
	}
}

func (d *drawer) anyTerm(kind string, depth int) term {
	if depth <= 0 {
		return oneOf(d, d.field(kind, false), d.field(kind, false), d.field(kind, true), d.literal(kind))
	}
	sub := func(kind string) term { return d.term(kind, d.IntN(depth)) }
	a, b := sub(kind), sub(kind)
	switch d.IntN(8) {
	case 0:
		return of("%s ? %s : %s", "CASE WHEN %s THEN %s ELSE %s END", sub("bool"), a, b).digits(max(a.whole, b.whole), max(a.scale, b.scale))
	case 1:
		return same("coalesce(%s, %s)", a, b).digits(max(a.whole, b.whole), max(a.scale, b.scale))
	}
	zone := oneOf(d, "Europe/Prague", "America/New_York", "Asia/Kathmandu", "UTC")
	switch kind {
	case "int":
		return oneOf(
			d,
			same("%s + %s", a, b).digits(max(a.whole, b.whole)+1, 0), same("%s - %s", a, b).digits(max(a.whole, b.whole)+1, 0),
			same("%s * %s", a, b).digits(a.whole+b.whole, 0), same("- %s", a).digits(a.whole, 0),
			same("%s / (abs(%s) + 1)", a, b).digits(a.whole, 0), same("%s %% (abs(%s) + 1)", a, b).digits(a.whole, 0),
			of("%s - %s", "(%s - %s)::bigint", sub("date"), sub("date")).digits(7, 0),
			of("year(%s)", "extract(year FROM %s)::bigint", sub("date")).digits(4, 0),
			of("size(%s)", "char_length(%s)::bigint", sub("text")).digits(3, 0),
			of("int(%s)", "trunc(%s)::bigint", same("d.price * d.rate_n")).digits(6, 0),
			of("(%s - %s).getSeconds()", "trunc(extract(epoch FROM %s - %s))::bigint", sub("time"), sub("time")).digits(10, 0),
			of(`%s.getHours("`+zone+`")`, "extract(hour FROM %s AT TIME ZONE '"+zone+"')::bigint", sub("time")).digits(2, 0),
			of("size(d.lines.filter(x, x.price > x.few))", "SELECT count(*) FROM lines AS x WHERE x.seq = d.seq AND x.price > x.few").digits(1, 0),
		)
	case "decimal":
		return d.decimal(a, oneOf(d, b, b, sub("int"), d.fraction()))
	case "float":
		return oneOf(d, same("%s + %s", a, b), same("%s - %s", a, b), same("%s * 0.1", a), same("abs(%s)", a), of("double(%s)", "%s::float8", sub("decimal")))
	case "text":
		return oneOf(
			d, of("%s + %s", "%s || %s", a, b), of("%s.upperAscii()", "upper(%s)", a), of("%s.trim()", "btrim(%s)", a),
			of("string(%s)", `%s::text COLLATE "C"`, sub("int")), of("string(%s)", `%s::text COLLATE "C"`, sub("date")),
		)
	case "date":
		return oneOf(
			d, of("%s + d.few", "%s + d.few::int", a), of("%s - d.few_n", "%s - d.few_n::int", a), of("month(%s)", "date_trunc('month', %s::timestamp)::date", a),
			of("date(%s)", "(%s AT TIME ZONE 'UTC')::date", sub("time")), of(`day(%s, "`+zone+`")`, "(%s AT TIME ZONE '"+zone+"')::date", sub("time")),
		)
	case "time":
		return oneOf(d, of("hour(%s)", "date_trunc('hour', %s, 'UTC')", a), of(`%s + duration("36h")`, "%s + interval '36 hours'", a),
			of("timestamp(date(%s))", "date_trunc('day', %s, 'UTC')", a))
	case "bool":
		return oneOf(d, of("%s && %s", "%s AND %s", a, b), of("%s || %s", "%s OR %s", a, b), of("!%s", "NOT %s", a), d.comparison(sub), d.comparison(sub), d.comparison(sub))
	}
	return a
}

// fraction returns a literal with a point.
func (d *drawer) fraction() term {
	n := oneOf(d, "0.1", "0.19", "4.95", "100.0", "-0.5")
	return term{"(" + n + ")", "(" + n + ")", 3, 2}
}

func (d *drawer) decimal(a, b term) term {
	scale := d.IntN(4)
	if d.IntN(2) == 0 {
		a, b = b, a
	}
	return oneOf(
		d,
		same("%s + %s", a, b).digits(max(a.whole, b.whole)+1, max(a.scale, b.scale)), same("%s - %s", a, b).digits(max(a.whole, b.whole)+1, max(a.scale, b.scale)),
		same("%s * %s", a, b).digits(a.whole+b.whole, a.scale+b.scale), same("- abs(%s - %s)", a, b).digits(max(a.whole, b.whole)+1, max(a.scale, b.scale)),
		of("%s / (abs(%s) + 1)", "round(%s::numeric(200,100) / (abs(%s) + 1), 16)", a, b).digits(a.whole, 16),
		same(fmt.Sprintf("round(%%s * %%s, %d)", scale), a, b).digits(a.whole+b.whole+1, scale),
	)
}

func (d *drawer) comparison(sub func(kind string) term) term {
	kind := oneOf(d, "int", "decimal", "decimal", "float", "text", "date", "time")
	a, b := sub(kind), sub(kind)
	if kind == "decimal" {
		b = oneOf(d, b, sub("int"), d.fraction())
	}
	return oneOf(
		d, same("%s < %s", a, b), same("%s <= %s", a, b), same("%s > %s", a, b), same("%s >= %s", a, b),
		of("%s == %s", "%s IS NOT DISTINCT FROM %s", a, b), of("%s != %s", "%s IS DISTINCT FROM %s", a, b),
		of("%s == null", "%s IS NULL", a), of("%s != null", "%s IS NOT NULL", a),
		of("%s in [%s, %s]", "coalesce(%s IN (%s, %s), false)", a, d.literal(kind), d.literal(kind)),
		of("%s == %s", "%s IS NOT DISTINCT FROM %s", d.field("uuid", false), d.field("uuid", true)),
		of("%s.startsWith(%s)", "starts_with(%s, %s)", sub("text"), sub("text")),
		of("d.lines.exists(x, x.price > %s)", "EXISTS (SELECT FROM lines AS x WHERE x.seq = d.seq AND x.price > %s)", d.fraction()),
	)
}
