package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Reliance is a place where a view may differ from what its SELECT gives a reader. Views are computed in UTC, and the
// sink's tables have the collation C. Whether that matters depends on the database: see package reliance.
type Reliance struct {
	Report string // the materialized view that is affected
	View   string // whose SQL has the place; Report is that view, or reads it
	At     int    // offset in that SQL, in bytes
	Text   string // with a remedy; it may contain [ZoneMark]

	Unless string // an SQL condition that is true in a reader's session if the results are the same
	Null   bool   // otherwise the view has nulls, which become wrong rows when the condition becomes true
	Order  bool   // only an ordinary table would sort otherwise; the view equals its SELECT on the sink's tables
}

// ZoneMark stands for the name of the readers' time zone.
const ZoneMark = "{zone}"

func (c *compiler) rely(at place, unless, text string) {
	if !c.isTable(at.view) {
		c.reliances = union(c.reliances, Reliance{Report: c.viewName, View: at.view, At: at.at, Text: text, Unless: unless})
	}
}

// checkReliances notes the reliances of an expression whose arguments are bound and checked.
func (c *compiler) checkReliances(e *expr) {
	switch c.Dialect {
	case sqldialect.PostgreSQL:
		c.checkZone(e)
		c.checkLetters(e)
	case sqldialect.MySQL:
		c.checkZoneOfMySQL(e)
	default:
		c.checkTimeFormat(e)
	}
}

// traits are what the checks know about a value that has passed through a step, a subquery or a function that returns rows.
type traits struct {
	time     timeType
	isString bool // see [compiler.readsString]
}

// traitsIn returns the traits of a value that is any of some expressions.
func (c *compiler) traitsIn(all []*expr) traits {
	return traits{time: c.largestTime(all), isString: slices.ContainsFunc(all, c.readsString)}
}

// traitsOf returns the traits of a column.
func (c *compiler) traitsOf(e *expr) traits {
	t, known := c.columnTraits[e.column]
	if known {
		return t
	}

	t = c.traitsIn(e.item.table.sources(e.column))
	t.time = max(t.time, map[schema.Kind]timeType{schema.Date: day, schema.Timestamp: zoned}[e.column.declared])
	t.isString = t.isString || e.column.declared == schema.Text
	c.setTraits(t, e.column)
	return t
}

func (c *compiler) setTraits(t traits, columns ...*column) {
	if c.columnTraits == nil {
		c.columnTraits = map[*column]traits{}
	}
	for _, col := range columns {
		c.columnTraits[col] = t
	}
}

// values returns the arguments of which the result of an expression is made.
func (e *expr) values() []*expr {
	if e.call != nil && e.call.within {
		return sorted(e.order())
	}
	return e.operands()
}

// checkTimeFormat warns of a comparison between SQLite's two formats of a time. A sink stores times with a T, which
// sorts after the space that datetime writes. So all times of one day seem later.
func (c *compiler) checkTimeFormat(e *expr) {
	compares := e.kind == sqltree.Operator && slices.Contains([]string{"<", "<=", ">", ">=", "=", "==", "<>", "!=", "between"}, e.name)
	isStored := func(arg *expr) bool { return c.timeOf(arg) == zoned }
	if compares && slices.ContainsFunc(e.args, isStored) && slices.ContainsFunc(e.args, hasSpaceInTime) {
		c.warnOfResult(e.place, "SQLite compares these times as strings, and the table has a T where datetime() has a space, so the result is wrong within a day: "+
			"write unixepoch(…) around both sides, as in unixepoch(at) > unixepoch('now', '-1 hour')")
	}
}

func hasSpaceInTime(e *expr) bool {
	switch e.kind {
	case sqltree.Constant:
		return timeWithSpace.MatchString(e.text[0])
	case clock:
		return strings.HasPrefix(e.text[0], "datetime(")
	}
	if e.name == "strftime" && len(e.args) > 0 {
		return strings.Contains(strings.Join(e.args[0].text, ""), "%d %H")
	}
	return e.kind == sqltree.Function && e.name == "datetime" || slices.ContainsFunc(e.chosenFrom(), hasSpaceInTime)
}
