package translate

import (
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// The target has an interval as PostgreSQL's text, such as "1 year 2 mons -3 days +04:05:06.5". A calculation reads
// the fields from that text and prints its result. One that follows in the same query takes the fields directly.

// fields has the SQL for the three integers of an interval. If that is null, at least its time is.
type fields struct {
	months, days string
	time         string // in microseconds
}

// zero is the SQL of a field that is 0 in all rows.
const zero = "0"

// fill replaces the variables of a template, which come in pairs with their values. DIV divides integers.
func (t *translator) fill(template string, pairs ...string) string {
	if !t.mysql() {
		pairs = append(pairs, " DIV ", " / ", " AS signed", " AS integer")
	}
	return "(" + strings.NewReplacer(append(pairs, "$D", "86400000000")...).Replace(template) + ")"
}

// concat returns the template of a concatenation.
func (t *translator) concat(parts ...string) string {
	if t.mysql() {
		return "concat(" + strings.Join(parts, ", ") + ")"
	}
	return "(" + strings.Join(parts, ") || (") + ")"
}

// fieldsOf returns the fields of an interval, whose text is sql.
func (t *translator) fieldsOf(v value, sql string) fields {
	if v.fields != nil {
		return *v.fields
	}
	before := func(unit string) string {
		word := "substr($1, length(rtrim(substr($1, 1, instr($1, $u) - 1), '-0123456789')) + 1)"
		if t.mysql() {
			word = "substring_index(substring_index($1, $u, 1), ' ', -1)"
		}
		return strings.ReplaceAll("CASE WHEN instr($1, $u) > 0 THEN CAST("+word+" AS signed) ELSE 0 END", "$u", "'"+unit+"'")
	}
	negative := "rtrim($1, '0123456789:.') LIKE '%-'"
	if t.mysql() {
		negative = "substring_index($1, ' ', -1) LIKE '-%'"
	}
	clock := "(abs(" + before(":") + ") * 60 + CAST(substr($1, instr($1, ':') + 1, 2) AS signed)) * 60000000 + " +
		"CAST(round(CAST(substr($1, instr($1, ':') + 4) AS decimal(8, 6)) * 1000000) AS signed)"
	return fields{
		months: t.fill(before(" year")+" * 12 + "+before(" mon"), "$1", sql),
		days:   t.fill(before(" day"), "$1", sql),
		time:   t.fill("CASE WHEN instr($1, ':') = 0 THEN 0 ELSE ("+clock+") * CASE WHEN "+negative+" THEN -1 ELSE 1 END END", "$1", sql),
	}
}

// withFields fills a template with the fields $m, $d and $u.
func (t *translator) withFields(template string, f fields, more ...string) string {
	return t.fill(template, append(more, "$m", f.months, "$d", f.days, "$u", f.time)...)
}

// printed returns the SQL for the text of an interval.
func (t *translator) printed(f fields) string {
	unit := func(number, name string) string {
		return "CASE " + number + " WHEN 0 THEN '' WHEN 1 THEN '1 " + name + " ' ELSE " + t.concat(number, "' "+name+"s '") + " END"
	}
	digits := "printf('%02d', abs($u) / 3600000000) || strftime(':%M:%S', abs($u) / 1000000 % 3600, 'unixepoch') || rtrim(printf('.%06d', abs($u) % 1000000), '.0')"
	if t.mysql() {
		digits = "regexp_replace(concat('0', abs($u) DIV 3600000000, time_format(sec_to_time(abs($u) % 3600000000 * 0.000001), ':%i:%s.%f')), '^0(?=[0-9]{2})|[.]?0+$', '')"
	}
	const previous = "coalesce(nullif($d, 0), $m)" // a field after a negative one has a sign
	clock := t.concat("CASE WHEN $u < 0 THEN '-' WHEN "+previous+" < 0 THEN '+' ELSE '' END", digits)
	var parts []string
	if f.months != zero {
		parts = []string{unit("$m DIV 12", "year"), unit("$m % 12", "mon"), "CASE WHEN $m < 0 AND $d > 0 THEN '+' ELSE '' END"}
	}
	parts = append(parts, unit("$d", "day"), "CASE WHEN $u = 0 AND "+previous+" <> 0 THEN '' ELSE "+clock+" END")
	return t.withFields("rtrim("+t.concat(parts...)+")", f)
}

// calculate returns the fields of a call's result.
func (t *translator) calculate(e resolve.Editor, n *ast.Node, r rule, args []value) fields {
	if r.param(0) == timestamp { // the difference of two times
		difference := t.expand(e, n, r, args, 0)
		return fields{zero, t.fill("$1 DIV $D", "$1", difference), t.fill("$1 % $D", "$1", difference)}
	}
	a := t.fieldsOf(args[0], operand(e, args[0]))
	switch r.name {
	case "+", "-":
		b := t.fieldsOf(args[1], operand(e, args[1]))
		join := func(x, y string) string { return "(" + x + " " + r.name + " " + y + ")" }
		return fields{join(a.months, b.months), join(a.days, b.days), join(a.time, b.time)}
	case "coalesce":
		b := t.fieldsOf(args[1], operand(e, args[1]))
		choose := func(x, y string) string { return "CASE WHEN " + a.time + " IS NULL THEN " + y + " ELSE " + x + " END" }
		return fields{choose(a.months, b.months), choose(a.days, b.days), "coalesce(" + a.time + ", " + b.time + ")"}
	}
	sum := func(field string) string {
		if field == zero {
			return zero
		}
		if args[0].fields != nil && field != a.time {
			field = "CASE WHEN " + a.time + " IS NOT NULL THEN " + field + " END"
		}
		return aggregated(e, n, "sum", field)
	}
	sums := fields{sum(a.months), sum(a.days), sum(a.time)}
	if r.name == "sum" {
		return sums
	}
	counted := a.time
	if args[0].fields == nil {
		counted = operand(e, args[0])
	}
	return t.divided(sums, aggregated(e, n, "count", counted))
}

// divided divides an interval as PostgreSQL does: the rest of each field goes to the next one.
func (t *translator) divided(f fields, count string) fields {
	const even = "6755399441055744e0" // floats of this size have no fraction, so adding it rounds a half to the even number
	out := fields{months: zero}
	days := "$d DIV $n"
	rest := "round($d % $n * 864e8 / $n)"
	if f.months != zero {
		out.months = t.withFields("$m DIV $n", f, "$n", count)
		rest = "CAST(round(($d % $n * 1e0 / $n + round($m * 30 % $n * 1e0 / $n, 6)) * $D) AS signed)"
		days += " + $m % $n * 30 DIV $n + " + rest + " DIV $D"
		rest += " % $D"
	}
	out.days = t.withFields(days, f, "$n", count)
	out.time = t.withFields("CAST($u * 1e0 / $n + "+rest+" + "+even+" - "+even+" AS signed)", f, "$n", count)
	return out
}

// extreme returns the SQL for min or max of an interval. It puts 19 digits that sort before each text.
func (t *translator) extreme(e resolve.Editor, n *ast.Node, name string, v value) string {
	sql := operand(e, v)
	sortable := t.withFields(t.concat("5000000000000000000 + "+length, "$1"), t.fieldsOf(v, sql), "$1", sql)
	return "substr(" + aggregated(e, n, name, sortable) + ", 20)"
}
