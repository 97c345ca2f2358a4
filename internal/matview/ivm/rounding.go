package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// MySQL and MariaDB compute a quotient with more digits than its type has, and round it when they
// store it in a temporary table. Their plan decides where that happens, and the steps of a view can't
// follow it. So the compiler warns of each quotient that may be stored before something computes with it:
// an average, an argument of an aggregate, a result of a subquery, and a key of groups.
//
// A division and a cast around it are evaluated together, so that cast is always a remedy. An average
// may be stored before its cast.

// choices are the functions that return one of their arguments, with all its digits.
var choices = strings.Fields("abs coalesce first_value greatest if ifnull lag last_value lead least max min nth_value nullif")

// deviations are floats, but MariaDB rounds them like quotients unless their argument is a float.
var deviations = strings.Fields("std stddev stddev_pop stddev_samp var_pop var_samp variance")

// quotientIn returns the division or the average whose hidden digits the value of e can have, or nil.
func (c *compiler) quotientIn(e *expr) *expr {
	switch {
	case c.Dialect != sqldialect.MySQL:
		return nil
	case e.rounded != nil:
		return e.rounded
	case c.floating(e), e.is("div"):
		return nil
	case e.is("/"):
		return e
	case e.arithmetic(), e.name == "mod":
		return c.firstQuotient(e.args)
	}
	return c.firstQuotient(e.chosenFrom())
}

func (c *compiler) firstQuotient(all []*expr) *expr {
	return find(mapped(all, c.quotientIn), func(origin *expr) bool { return origin != nil })
}

// floating reports whether a value is known to be a float that is stored with all its digits.
func (c *compiler) floating(e *expr) bool {
	switch {
	case e.name == "round", e.name == "truncate": // MariaDB gives these a fixed number of digits
		return false
	case e.arithmetic(), e.name == "sum", e.averages():
		return slices.ContainsFunc(e.operands(), c.floating)
	case e.chosenFrom() != nil:
		return slices.ContainsFunc(e.chosenFrom(), c.floating)
	}
	return c.typeOf(e).kind == float
}

func (e *expr) averages() bool { return e.name == "avg" || slices.Contains(deviations, e.name) }

// operands returns the args of an expression, without the clauses of an aggregate or a window.
func (e *expr) operands() []*expr {
	if e.call != nil {
		return e.arguments()
	}
	return e.args
}

// chosenFrom returns the arguments of which an expression returns one, or nil.
func (e *expr) chosenFrom() []*expr {
	switch {
	case e.kind == sqltree.Case:
		return e.results()
	case !slices.Contains(choices, e.name):
		return nil
	case e.name == "if" && len(e.args) > 0:
		return e.args[1:]
	}
	return e.operands()
}

// checkRounding warns if an expression computes with a quotient that may have been rounded. It sets
// e.rounded if the value of e is such a quotient.
func (c *compiler) checkRounding(e *expr) {
	if c.Dialect != sqldialect.MySQL {
		return
	}

	for _, arg := range e.args {
		if arg.kind == sqltree.Column || arg.kind == aggregate {
			c.checkStoredInJSON(e, arg)
		}

		origin := c.quotientIn(arg)
		switch {
		case origin == nil, e.is("is"), e.kind == aggregate && e.name == "count":
		case arg.rounded == nil && !storedBefore(e, arg):
		case c.passesOn(e, arg):
			e.rounded = origin
		default:
			c.warnOfRounding(origin)
		}
	}
	if e.averages() && !c.floating(e) {
		e.rounded = e
	}
}

// storedBefore reports whether an argument may be stored before e is evaluated. That is so if e belongs to a
// later stage of the SELECT, or joins a subquery to the query around it.
func storedBefore(e, arg *expr) bool {
	later := func(stage sqltree.Kind) bool { return e.contains(stage) && !arg.contains(stage) }
	correlates := slices.Contains(conditions, e.name) && e.contains(parameter)
	return !arg.constant() && (later(aggregate) || later(window) || later(sqltree.Subquery) || correlates)
}

// passesOn reports whether e only returns an argument, and shows no more digits than that has.
func (c *compiler) passesOn(e, arg *expr) bool {
	addsNoDigits := func(other *expr) bool {
		k := c.typeOf(other).kind
		return other == arg || k == integer || k == none
	}
	compares := e.name == "nullif"
	return !compares && slices.Contains(e.chosenFrom(), arg) && every(e.chosenFrom(), addsNoDigits)
}

// checkRoundingOfKeys warns of the expressions over groups that can tell a computed key from its stored value.
func (c *compiler) checkRoundingOfKeys(keys, exprs []*expr) {
	if c.Dialect != sqldialect.MySQL {
		return
	}

	for _, e := range exprs {
		if slices.ContainsFunc(keys, e.same) {
			continue
		}
		for _, arg := range e.args {
			if !slices.ContainsFunc(keys, arg.same) {
				continue
			}
			if origin := c.quotientIn(arg); origin != nil && !c.passesOn(e, arg) {
				c.warnOfRounding(origin)
			}
			c.checkStoredInJSON(e, arg)
		}
		c.checkRoundingOfKeys(keys, e.args)
	}
}

// checkStoredInJSON warns if e builds JSON, and MySQL may write an argument differently than its stored copy.
func (c *compiler) checkStoredInJSON(e, arg *expr) {
	if slices.Contains(documentBuilders, e.name) && c.changesInJSON(arg) {
		c.warnOfResult(arg.place, "in JSON, MySQL can write this value with other digits or as another type than the report does: "+
			"write CAST(… AS decimal(P, S)) around it, also in GROUP BY if it is there")
	}
}

// changesInJSON reports whether storing a value can change its text in MySQL's JSON. For example,
// coalesce(1, 0.5) is 1 there until it is stored as 1.0, and strcmp is a boolean.
func (c *compiler) changesInJSON(e *expr) bool {
	switch {
	case e.name == "strcmp", e.name == "unix_timestamp":
		return true
	case e.kind == sqltree.Column:
		return slices.ContainsFunc(e.item.table.sources(e.column), c.changesInJSON)
	case e.arithmetic(), e.name == "sum":
		return slices.ContainsFunc(e.operands(), c.changesInJSON)
	}

	result := c.typeOf(e)
	return slices.ContainsFunc(e.chosenFrom(), func(choice *expr) bool {
		t := c.typeOf(choice)
		widened := result.kind == decimal && t.number() && (t.kind != decimal || t.scale != result.scale)
		return widened || c.changesInJSON(choice)
	})
}

func (c *compiler) warnOfRounding(origin *expr) {
	remedy := "write CAST(… AS decimal(P, S)) around it"
	if origin.name == "avg" {
		remedy = "write CAST(sum(…) / count(…) AS decimal(P, S)) instead"
	} else if origin.averages() {
		remedy = "cast its argument to double"
	}
	c.warnOfResult(origin.place, "MySQL and MariaDB may or may not round this quotient before they compute with it, "+
		"so the report can differ from its SELECT in some digits or rows: "+remedy)
}

func (c *compiler) warnOfResult(at place, text string) {
	c.problems = union(c.problems, Problem{View: at.view, At: at.at, Text: text, Warning: true, Differs: true})
}
