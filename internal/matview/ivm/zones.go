package ivm

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// This file finds the expressions that read the session's time zone.

// timeType is what PostgreSQL takes a date or a time for. Values of several types are converted to the largest.
type timeType int

const (
	noTime timeType = iota
	day
	local // timestamp
	// floating is a timestamptz that was made from a local time, in the session's zone. Making it local again gives
	// the same in every zone, as in date_trunc('month', day)::date.
	floating
	zoned // any other timestamptz
)

// Conditions under which the session's zone of PostgreSQL gives what UTC does.
const (
	winter = `extract(timezone FROM date_trunc('year', now()))`
	summer = `extract(timezone FROM date_trunc('year', now()) + interval '6 months')`

	isUTC          = winter + ` = 0 AND ` + summer + ` = 0`
	hasWholeHours  = winter + `::int % 3600 = 0 AND ` + summer + `::int % 3600 = 0`
	hasNoTimeShift = winter + ` = ` + summer
)

var (
	timeWithSpace = regexp.MustCompile(`^'\d{4}-\d\d-\d\d \d`)
	hasYear       = regexp.MustCompile(`^'.*(?:\b\d{4}\b|\b\d{8}\b)`)
	hasZone       = regexp.MustCompile(`(?i)\d:\d\d(?:\.\d+)?(?: *[ap]m)? *(?:z\b|[+-]\d)|[a-z]/[a-z]|\b(?:utc|gmt|[a-z]{1,3}[sde]t)\b`)
	monthsOrYears = regexp.MustCompile(`(?i)mon|year|decade|centur|millenn|\d\s*y\b`)
	daysOrWeeks   = regexp.MustCompile(`(?i)day|week|\d\s*[dw]\b|'P\d|\d +\d+:`)
	belowDays     = regexp.MustCompile(`(?i)hour|min|sec|\d\s*(?:[hms]|hrs?|ms)\b|\d:\d`)
)

// timeOf returns the type of a time, and follows columns into their steps.
func (c *compiler) timeOf(e *expr) timeType {
	switch e.kind {
	case sqltree.Column:
		return c.traitsOf(e).time
	case sqltree.Subquery:
		return e.sub.traits.time
	case parameter:
		return e.traits.time
	case clock:
		return map[string]timeType{"timestamptz": zoned, "timestamp": local, "date": day}[castTarget(e.text[0])]
	case sqltree.Cast:
		return c.timeOfCast(e)
	case made:
		if e.typ.kind == moment || e.typ.kind == unknown {
			return c.largestTime(e.args)
		}
	case sqltree.Operator:
		return c.timeOfSum(e)
	case sqltree.Other: // an array, one of its elements, or a row
		return c.largestTime(e.args)
	}
	if chosen := e.chosenFrom(); chosen != nil {
		return c.largestTime(chosen)
	}
	return c.timeOfFunction(e)
}

// castTarget returns the type of "CAST(… AS type(3))".
func castTarget(cast string) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(cast[strings.LastIndexByte(cast, ' ')+1:], ")"), "(")
	return name
}

func (c *compiler) largestTime(all []*expr) (largest timeType) {
	for _, e := range all {
		largest = max(largest, c.timeOf(e))
	}
	return largest
}

func (c *compiler) timeOfCast(e *expr) timeType {
	name := strings.TrimSuffix(e.name, "[]")
	if name != "timestamptz" && name != "tstzrange" {
		return map[string]timeType{"date": day, "timestamp": local}[name]
	}
	if c.isLocal(e.args[0]) {
		return floating
	}
	return zoned
}

// isLocal reports whether an expression is a time that has no zone of its own.
func (c *compiler) isLocal(e *expr) bool {
	if e.kind == sqltree.Constant {
		written := e.text[0]
		isInterval := monthsOrYears.MatchString(written) || daysOrWeeks.MatchString(written) && !strings.Contains(written, ":")
		return hasYear.MatchString(written) && !hasZone.MatchString(written) && !isInterval
	}
	t := c.timeOf(e)
	return t != noTime && t != zoned
}

// timeOfSum returns the type of a time that is shifted. The difference of two times is none.
func (c *compiler) timeOfSum(e *expr) timeType {
	if len(e.args) != 2 || !e.is("+") && !e.is("-") {
		return noTime
	}
	left, right := c.timeOf(e.args[0]), c.timeOf(e.args[1])
	switch t := max(left, right); {
	case left != noTime && right != noTime:
		return noTime
	case t == day && !c.typeOf(e.args[0]).number() && !c.typeOf(e.args[1]).number():
		return local
	default:
		return t
	}
}

func (c *compiler) timeOfFunction(e *expr) timeType {
	switch e.name {
	case "date", "to_date", "make_date":
		return day
	case "make_timestamp":
		return local
	case "to_timestamp", "make_timestamptz":
		if len(e.args) == 2 || len(e.args) == 6 { // with a format, or without a zone
			return floating
		}
		return zoned
	case "array_agg", "unnest", "percentile_disc", "mode":
		return c.largestTime(e.values())
	case "tstzrange":
		if slices.ContainsFunc(e.args, c.isLocal) {
			return floating
		}
		return zoned
	case "timezone":
		if c.largestTime(e.args) == local {
			return zoned
		}
		return local
	case "date_trunc", "date_bin", "generate_series":
		t := c.largestTime(e.args)
		if t != noTime && e.name == "date_trunc" && len(e.args) == 3 {
			return zoned
		}
		if t == day {
			return floating
		}
		return t
	}
	return noTime
}

const (
	otherZone  = "the report uses the time zone UTC here, and readers of this database have " + ZoneMark + ": "
	atTimeZone = "calculate with the local time, as in (at AT TIME ZONE '" + ZoneMark + "'), or write 'UTC' there if you mean that"
	giveZone   = "say the zone of the local time, as in '2026-03-01 00:00 " + ZoneMark + "' or (day::timestamp AT TIME ZONE '" + ZoneMark + "')"
)

// printsTimes are the functions and operators that turn a time into a string or JSON, with the session's offset.
var printsTimes = strings.Fields("|| array_to_string concat concat_ws format quote_literal row_to_json to_json to_jsonb json_agg jsonb_agg json_object_agg jsonb_object_agg " +
	"json_build_array json_build_object jsonb_build_array jsonb_build_object")

// checkZone notes an expression of PostgreSQL that reads the session's time zone.
func (c *compiler) checkZone(e *expr) {
	if slices.Contains([]string{"current_date", "current_time", "localtime", "localtimestamp"}, e.name) && e.kind == sqltree.Function {
		c.rely(e.place, isUTC, otherZone+"write (now() AT TIME ZONE '"+ZoneMark+"'), with ::date for the day")
		return
	}

	operands := e.operands()
	if e.kind == sqltree.Case {
		operands = only(e.args, func(arg *expr) bool { return c.typeOf(arg).kind != boolean })
	}
	largest := c.largestTime(operands)
	prints := slices.Contains(printsTimes, e.name) || e.kind == sqltree.Cast && c.typeOf(e).kind == text

	switch {
	case e.name == "timezone" || e.name == "date_trunc" && len(operands) == 3:
		if largest == day || largest == floating || largest == local && e.name == "date_trunc" {
			c.rely(e.place, isUTC, otherZone+giveZone)
		}
	case e.kind == sqltree.Cast && e.name == "timestamptz" && !operands[0].constant() && c.typeOf(operands[0]).kind == text:
		c.rely(e.place, isUTC, otherZone+"if these strings lack a zone, write (string::timestamp AT TIME ZONE '"+ZoneMark+"')")
	case largest >= floating && prints:
		c.rely(e.place, isUTC, otherZone+atTimeZone)
	case largest == floating && (fieldOf(e) == "epoch" || e.is("-") && c.timeOf(e) == noTime):
		c.rely(e.place, isUTC, otherZone+giveZone)
	case e.name == "row": // its values are not converted to one type
	case largest == zoned && slices.ContainsFunc(operands, c.isLocal):
		c.rely(e.place, isUTC, otherZone+giveZone)
	case largest == zoned:
		c.checkUseOfZoned(e)
	}
}

// checkUseOfZoned notes an expression that makes a local time of its argument.
func (c *compiler) checkUseOfZoned(e *expr) {
	field := fieldOf(e)
	switch {
	case field == "epoch", strings.Contains(field, "second"), field == "minute" && e.name == "date_trunc":
	case field == "minute", field == "hour" && e.name == "date_trunc":
		c.rely(e.place, hasWholeHours, otherZone+atTimeZone)
	case slices.Contains([]string{"date_trunc", "extract", "date_part", "to_char", "age", "date"}, e.name),
		e.kind == sqltree.Cast && c.timeOf(e) != zoned:
		c.rely(e.place, isUTC, otherZone+atTimeZone)
	case (e.is("+") || e.is("-") || e.name == "generate_series") && c.timeOf(e) == zoned:
		c.checkShift(e)
	}
}

// fieldOf returns what extract, date_part or date_trunc takes of a time, or "".
func fieldOf(e *expr) string {
	if !slices.Contains([]string{"extract", "date_part", "date_trunc"}, e.name) || len(e.args) == 0 {
		return ""
	}
	written := e.text[0]
	if e.args[0].kind == sqltree.Constant {
		written += e.args[0].text[0]
	}
	_, field, _ := strings.Cut(strings.TrimSuffix(bare(written), "from"), e.name)
	return strings.TrimSuffix(strings.Trim(field, "'"), "s")
}

// checkShift notes an interval that is added to a time. Hours are the same everywhere, but days and months are local.
func (c *compiler) checkShift(e *expr) {
	var interval strings.Builder
	for _, arg := range e.args {
		if c.timeOf(arg) == noTime {
			arg.has(func(part *expr) bool {
				interval.WriteString(strings.Join(part.text, " ") + " ")
				return false
			})
		}
	}

	const remedy = "write the interval in hours, or "
	switch written := interval.String(); {
	case monthsOrYears.MatchString(written):
		c.rely(e.place, isUTC, otherZone+"a month ends at another time there, so "+atTimeZone)
	case daysOrWeeks.MatchString(written), !belowDays.MatchString(written):
		c.rely(e.place, hasNoTimeShift, otherZone+"not every day has 24 hours there, so "+remedy+atTimeZone)
	}
}

// checkZonesOfColumns notes the outputs of a query that PostgreSQL gives the session's zone. They come from several branches
// if the query is a set operation.
func (c *compiler) checkZonesOfColumns(branches ...*query) {
	if c.Dialect != sqldialect.PostgreSQL {
		return
	}
	for i := range branches[0].outs {
		column := mapped(branches, func(q *query) *expr { return q.outs[i] })
		for _, out := range column {
			if c.largestTime(column) == zoned && c.isLocal(out) {
				c.rely(out.place, isUTC, otherZone+giveZone)
			}
		}
	}
}

// checkZonesOfResult notes the columns of a view that are points in time, and were made from local ones.
func (c *compiler) checkZonesOfResult(q *query) {
	for _, out := range q.outs {
		if c.timeOf(out) == floating {
			c.rely(out.place, isUTC, otherZone+"PostgreSQL gives this value that zone, so cast it to date or timestamp")
		}
	}
}

// readersHaveUTC holds if new sessions of MySQL have UTC. Waltz's own sessions always have it.
const readersHaveUTC = `convert_tz(makedate(year(now()), 1), '+00:00', @@global.time_zone) = makedate(year(now()), 1)
	AND convert_tz(makedate(year(now()), 183), '+00:00', @@global.time_zone) = makedate(year(now()), 183)`

// checkZoneOfMySQL notes the functions that read the session's time zone, or the server's tables of zones.
func (c *compiler) checkZoneOfMySQL(e *expr) {
	if e.kind != sqltree.Function {
		return
	}

	switch e.name {
	case "now", "current_timestamp", "localtime", "localtimestamp", "curtime", "current_time", "curdate", "current_date":
		c.rely(e.place, readersHaveUTC, otherZone+"the tables have UTC, too, so write utc_timestamp(), "+
			"and convert_tz around that if you compare it with a local day")
	case "unix_timestamp":
		if len(e.args) > 0 {
			c.rely(e.place, readersHaveUTC, otherZone+"write timestampdiff(SECOND, '1970-01-01', at)")
		}
	case "from_unixtime":
		c.rely(e.place, readersHaveUTC, otherZone+"write timestampadd(SECOND, seconds, CAST('1970-01-01' AS datetime))")
	case "convert_tz":
		for _, zone := range e.args[min(1, len(e.args)):] {
			c.relyOnZoneTables(zone)
		}
	}
}

func (c *compiler) relyOnZoneTables(zone *expr) {
	const knows = "convert_tz('2026-01-01', '+00:00', %s) IS NOT NULL"
	refill := "run waltz sink rebuild --refill"
	if c.Service {
		refill = "raise Version"
	}
	remedy := "load the server's tables of time zones with mysql_tzinfo_to_sql or mariadb-tzinfo-to-sql, and if the report exists already, " + refill

	if zone.kind != sqltree.Constant {
		c.rely(zone.place, fmt.Sprintf(knows, "'UTC'"), "the server knows no names of time zones, so convert_tz gives null for them: "+remedy)
		return
	}

	text := fmt.Sprintf("the server does not know the time zone %s, so convert_tz gives null: check its spelling, or %s", zone.text[0], remedy)
	c.reliances = union(c.reliances, Reliance{Report: c.viewName, View: zone.view, At: zone.at, Text: text, Unless: fmt.Sprintf(knows, zone.text[0]), Null: true})
}
