package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// checkTimes refuses a calculation with a time in a report, unless the database is PostgreSQL. SQLite would take the
// year, and MySQL the digits. The SQL of a test may be meant for another database.
func (c *compiler) checkTimes(e *expr) {
	if c.Foreign || c.Dialect == sqldialect.PostgreSQL {
		return
	}
	operands := e.args
	switch {
	case e.arithmetic():
	case e.call != nil && slices.Contains([]string{"sum", "total", "avg"}, e.name):
		operands = operands[:e.call.arguments]
	default:
		return
	}
	if !slices.ContainsFunc(operands, c.isTime) {
		return
	}
	if c.Dialect == sqldialect.SQLite {
		refuse(e.place, "SQLite keeps a time as text, and would calculate with its year: write unixepoch(a) - unixepoch(b), or store the duration in a column")
	}
	// Any other operand may be an INTERVAL.
	if every(operands, func(e *expr) bool { return c.isTime(e) || c.typeOf(e).number() }) {
		refuse(e.place, "MariaDB and MySQL would calculate with the digits of this time: write TIMESTAMPDIFF(SECOND, b, a) or a + INTERVAL 1 DAY, or store the duration in a column")
	}
}

// isTime reports whether an expression is known to be a date or a time. Its aggregates need not have
// their steps yet.
func (c *compiler) isTime(e *expr) bool {
	switch {
	case e.kind == clock:
		return !e.typ.number()
	case e.kind == sqltree.Function && slices.Contains([]string{"date", "datetime"}, e.name):
		return true
	case e.call != nil:
		picksValue := slices.Contains(picks, e.name) || slices.Contains([]string{"min", "max", "lag", "lead"}, e.name)
		return picksValue && e.call.arguments > 0 && c.isTime(e.args[0])
	}
	return c.typeOf(e).kind == moment
}
