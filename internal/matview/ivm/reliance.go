package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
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
}

// ZoneMark stands for the name of the readers' time zone.
const ZoneMark = "{zone}"

func (c *compiler) rely(at place, unless, text string) {
	c.reliances = union(c.reliances, Reliance{Report: c.viewName, View: at.view, At: at.at, Text: text, Unless: unless})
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

// Conditions under which the collation C gives what the database's own collation does.
const (
	foldsOnlyASCII = `lower('Ä') <> 'ä'`
	sortsLikeC     = `'B' < 'a' AND 'a b' < 'aa'`
)

// checkLetters notes the functions and operators of PostgreSQL that fold or sort the strings of the sink's tables.
func (c *compiler) checkLetters(e *expr) {
	if len(e.args) == 0 {
		return
	}
	written := strings.ToLower(strings.Join(e.text, " "))
	ignoresCase := e.kind == sqltree.Operator && (strings.Contains(written, "ilike") || strings.Contains(written, "~*"))
	folds := e.kind == sqltree.Function && slices.Contains([]string{"lower", "upper", "initcap", "casefold"}, e.name)
	compares := slices.Contains([]string{"<", "<=", ">", ">=", "between", "min", "max", "least", "greatest"}, e.name)

	switch {
	case !slices.ContainsFunc(e.operands(), c.hasCollationC):
	case folds:
		c.relyOnASCII(e.place, e.name, "")
	case ignoresCase && !isASCII(e.args[len(e.args)-1]):
		c.relyOnASCII(e.place, "this comparison", ", and match it with a pattern in lower case")
	case compares:
		c.relyOnByteOrder(e.place)
	}
	if e.call != nil {
		c.checkOrder(e.order())
	}
}

func (c *compiler) hasCollationC(e *expr) bool { return c.sortsBytewise(e, map[*column]bool{}) }

// isASCII reports whether an expression is a constant that has only ASCII characters.
func isASCII(e *expr) bool {
	beyond := func(r rune) bool { return r > 127 || r == '&' } // as in U&'\00FC'
	return e.kind == sqltree.Constant && !strings.ContainsFunc(e.text[0], beyond)
}

func (c *compiler) relyOnASCII(at place, what, more string) {
	remedy := "store a column that a rule fills with lower(d.field) or upper(d.field)"
	if c.Service {
		remedy = "store a column that the apply function fills with strings.ToLower or strings.ToUpper"
	}
	c.rely(at, foldsOnlyASCII, what+" knows only the letters A to Z here, unlike on an ordinary table of this database, so Ü and ü stay apart: "+remedy+more)
}

// checkOrder notes an order that decides about a result. Its later keys only break ties.
func (c *compiler) checkOrder(keys []sortKey) {
	if c.Dialect == sqldialect.PostgreSQL && len(keys) > 0 && c.hasCollationC(keys[0].expr) {
		c.relyOnByteOrder(keys[0].place)
	}
}

func (c *compiler) relyOnByteOrder(at place) {
	if !c.Service { // its author has chosen that order, by leaving out the tag human
		c.rely(at, sortsLikeC, `strings sort byte by byte here, unlike on an ordinary table of this database, so "Z" comes before "a": `+
			`if that matters, sort by a column that a rule fills with lower(d.field), or sort when you read the report, with COLLATE "default"`)
	}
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
	return e.kind == sqltree.Function && e.name == "datetime"
}
