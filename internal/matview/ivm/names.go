package ivm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// environment has the queries that a name in FROM can mean.
type environment struct {
	view   string         // whose SQL this is
	views  []Definition   // those before it
	with   *sqltree.Named // the last query of a WITH clause; nil if there is none
	before *environment   // of that query

	tree    *sqltree.Select // the SELECT whose names these are
	around  *correlation    // with the query around it; may be nil
	derived bool            // it stands in the FROM or WITH of that subquery
}

// scopeOf returns the scope of a SELECT, with the queries of its WITH. outer may be nil.
func (env *environment) scopeOf(tree *sqltree.Select, outer *correlation) *scope {
	if outer != nil {
		env = env.inside(outer)
	}
	inner := *env
	inner.derived = env.derived || env.tree != nil && env.tree.Union == nil
	inner.tree = tree
	for i := range tree.With {
		before := inner
		before.derived = true
		inner.with = &tree.With[i]
		inner.before = &before
	}
	return &scope{environment: &inner}
}

// outerReads returns how many columns have been read from the query around so far.
func (env *environment) outerReads() int {
	if env.around == nil {
		return 0
	}
	return env.around.reads
}

// field is a column that a name can mean.
type field struct {
	table, name string
	expr        *expr
	merged      bool // by USING, so it has to be named with its table
	whole       bool // the name of its table means it, too
	outer       bool // an outer join may have no row of its table
	filled      bool // it is null only where an outer join has no row of its table
}

// scope has the columns that an expression can read.
type scope struct {
	*environment
	fields       []field
	aliases      *query // whose outputs count if no column has the name; may be nil
	aliasesFirst bool   // MySQL's HAVING: an output counts unless GROUP BY has a column of that name
	grouped      []*expr
}

func (s *scope) add(table string, names []string, exprs []*expr) {
	for i, name := range names {
		e := exprs[i]
		filled := e.kind == sqltree.Column && !e.column.typ.null && !e.item.left
		s.fields = append(s.fields, field{table: table, name: name, expr: e, whole: e.whole && len(names) == 1, filled: filled})
	}
}

// visible returns the fields of a table, or for "" those that need no table.
func (s *scope) visible(table string) []field {
	return only(s.fields, func(f field) bool { return table == "" && !f.merged || table != "" && f.table == table })
}

// named returns the fields that a column can mean. PostgreSQL's own check of the SELECT tells capitals apart.
func (s *scope) named(e *sqltree.Expr) []field {
	all := s.visible(e.Table)
	if exact := only(all, func(f field) bool { return f.name == e.Name }); len(exact) > 0 {
		return exact
	}
	if folded := only(all, func(f field) bool { return strings.EqualFold(f.name, e.Name) }); len(folded) > 0 || e.Table != "" {
		return folded
	}
	return only(s.fields, func(f field) bool { return f.whole && f.table == e.Name })
}

func (s *scope) has(e *sqltree.Expr) bool { return e.Kind == sqltree.Column && len(s.named(e)) > 0 }

func (s *scope) star(e *sqltree.Expr) []field {
	all := s.visible(e.Table)
	if len(all) == 0 {
		refuse(place{s.view, e.At}, "FROM has no table %s", e.Table)
	}
	return all
}

// marker returns a column that is null where t.* is, for count(t.*).
func (s *scope) marker(e *sqltree.Expr) *expr {
	filled := only(s.star(e), func(f field) bool { return f.filled })
	if len(filled) == 0 {
		refuse(place{s.view, e.At}, "each column of %s may be null: select its key, too, or use a column that tells its rows from a missing one", e.Table)
	}
	return braced(filled[0].expr)
}

// output returns the output of a query that a name means, or nil. q may be nil.
func (c *compiler) output(q *query, e *sqltree.Expr) *expr {
	if q == nil || e.Kind != sqltree.Column || e.Table != "" {
		return nil
	}
	i := slices.IndexFunc(q.names, func(name string) bool {
		return name == e.Name || c.Dialect != sqldialect.PostgreSQL && strings.EqualFold(name, e.Name)
	})
	if i < 0 {
		return nil
	}
	return q.outs[i]
}

// resolve returns what a column means, or nil.
func (c *compiler) resolve(e *sqltree.Expr, s *scope) *expr {
	found := s.named(e)
	grouped := only(found, func(f field) bool { return slices.ContainsFunc(s.grouped, braced(f.expr).same) })
	switch alias := c.output(s.aliases, e); {
	case alias != nil && s.aliasesFirst && len(grouped) == 1:
		return grouped[0].expr
	case alias != nil && (s.aliasesFirst || len(found) == 0 && c.Dialect != sqldialect.PostgreSQL):
		return alias
	case len(found) > 1:
		refuse(place{s.view, e.At}, "several tables have a column %s: write its table before it", e.Name)
	case len(found) == 1:
		return found[0].expr
	case s.around != nil:
		s.around.reads++
		outer := c.resolveOuter(e, s.around)
		if outer != nil && s.derived && c.Dialect == sqldialect.MySQL {
			refuse(place{s.view, e.At}, "MariaDB does not let a subquery in FROM or WITH read the query around it: select the column, and compare it outside")
		}
		return outer
	}
	return nil
}

// bind resolves the names in an expression. e may be nil.
func (c *compiler) bind(e *sqltree.Expr, s *scope) *expr {
	if e == nil {
		return nil
	}
	out := &expr{place: place{s.view, e.At}, kind: e.Kind, name: e.Name, text: e.Text, restored: c.restoring(e)}
	c.warnIfAbsent(e, out.place)
	switch isAggregate := slices.Contains(aggregates, e.Name) || c.listing(e.Name) || e.Name == "grouping"; {
	case e.Kind == sqltree.Star:
		refuse(out.place, "* can't stand here: name the columns")
	case e.Kind == sqltree.Column:
		return c.bindColumn(e, s)
	case e.Kind == sqltree.Function && (e.Call != nil || isAggregate && (len(e.Args) == 1 || e.Name != "min" && e.Name != "max")):
		return c.bindCall(out, e, s, isAggregate)
	}
	out.args = mapped(e.Args, func(arg *sqltree.Expr) *expr { return c.argument(e, arg, s) })
	out.args = c.withoutSubtypes(e, out.args, s)
	c.checkTimes(out)
	if e.Kind != sqltree.Subquery {
		c.checkReliances(out)
	}
	if clocked := c.bindClock(out); clocked != nil {
		return clocked
	}
	switch {
	case e.Kind == sqltree.Subquery:
		c.bindSubquery(out, e.Query, s)
	case e.Kind == sqltree.Function && c.returnsRows(e.Name):
		out.kind = rowCall
		if inner := collect(rowCall, out.args...); len(inner) > 0 {
			inner[0].refuseRowCall()
		}
	case e.Kind == sqltree.Function:
		c.checkFunction(out)
	case e.Kind == sqltree.Cast && c.Dialect == sqldialect.PostgreSQL && slices.Contains([]string{"money", "bit", "varbit", "xml", "point"}, e.Name):
		refuse(out.place, "PostgreSQL can't hash values of the type %s: use jsonb, numeric or text", e.Name)
	case e.Kind == sqltree.Cast && slices.Contains(catalogTypes, strings.TrimSuffix(e.Name, "[]")):
		refuse(out.place, "the type %s reads the database's catalog: "+sqltree.Unmaterialize, e.Name)
	}
	c.checkRounding(out)
	if c.Dialect == sqldialect.MySQL && out.divides() { // a division by zero gives null in a SELECT, but an error in an INSERT
		t := c.typeOf(out.args[1])
		t.null = true
		out.args[1] = compose(t, "NULLIF(?, 0)", out.args[1])
	}
	return c.withConversions(out)
}

func (c *compiler) bindColumn(e *sqltree.Expr, s *scope) *expr {
	at, found := place{s.view, e.At}, c.resolve(e, s)
	if found == nil {
		name := strings.TrimPrefix(e.Table+"."+e.Name, ".")
		refuse(at, "there is no column %s here%s", name, mistake.Suggestion(e.Name, mapped(s.visible(e.Table), func(f field) string { return f.name })))
	}
	if found.size() > partsMax {
		refuse(at, "%s stands for an expression with more than %d parts: compute a part of it in a subquery with DISTINCT or GROUP BY", e.Name, partsMax)
	}
	here := *braced(found)
	here.place = at
	here.whole = false
	here.rounded = c.quotientIn(found) // the name of an output may stand for its stored value
	return &here
}

// bindCall resolves an aggregate or a window function.
func (c *compiler) bindCall(out *expr, e *sqltree.Expr, s *scope, isAggregate bool) *expr {
	clauses := sqltree.Call{}
	if e.Call != nil {
		clauses = *e.Call
	}
	if out.kind, out.text = aggregate, nil; clauses.Over {
		out.kind = window
	} else {
		inner := *s
		inner.aliasesFirst, s = false, &inner
	}
	if !isAggregate && (!clauses.Over || !slices.Contains(slices.Concat(ranks, positions, picks), e.Name)) {
		refuse(out.place, "%s is no aggregate or window function that can be kept%s", e.Name,
			cmp.Or(mistake.Suggestion(e.Name, slices.Concat(aggregates, lists, ranks, positions, picks)), ": use it in "+sqltree.PlainView))
	}
	reads := s.outerReads()
	bind := func(all ...*sqltree.Expr) (n int) {
		for _, arg := range all {
			switch {
			case arg == nil:
				continue
			case arg.Kind == sqltree.Star && e.Name == "count" && !clauses.Distinct && c.Dialect == sqldialect.PostgreSQL:
				out.args = append(out.args, s.marker(arg))
			default:
				out.args = append(out.args, c.argument(e, arg, s))
			}
			n++
		}
		return n
	}
	out.call = &call{distinct: clauses.Distinct, within: clauses.Within, frame: clauses.Frame, separator: clauses.Separator}
	out.call.arguments, out.call.filters, out.call.partition = bind(e.Args...), bind(clauses.Filter), bind(clauses.Partition...)
	for _, by := range clauses.Order {
		for _, key := range c.orderKeys(by.Expr, &clauses, s) {
			out.args = append(out.args, key)
			out.call.directions = append(out.call.directions, by.Direction)
		}
	}
	for _, arg := range out.args {
		if arg.contains(window) || out.kind == aggregate && arg.contains(aggregate) {
			refuse(arg.place, "this function can't stand inside of %s: compute it in a subquery in FROM", e.Name)
		}
	}
	if out.kind == aggregate && s.outerReads() > reads && !out.contains(sqltree.Column) {
		refuse(out.place, "this %s reads only the query around it, so it aggregates the rows of that query: compute it in a subquery in FROM", e.Name)
	}
	if out.call.arguments == 0 && isAggregate && e.Name != "count" && !clauses.Within {
		refuse(out.place, "%s needs an argument", e.Name)
	}
	c.checkTimes(out)
	c.checkReliances(out)
	c.checkRounding(out)
	return out
}

// orderKeys resolves an element of a call's ORDER BY. In a window, MariaDB takes a bare name for an output first,
// and MySQL for a column. Both run the same plan, so the server chooses.
func (c *compiler) orderKeys(e *sqltree.Expr, clauses *sqltree.Call, s *scope) []*expr {
	key := c.bind(e, s)
	if c.Dialect != sqldialect.MySQL || !clauses.Over || e.Kind != sqltree.Column || e.Table != "" {
		return []*expr{key}
	}
	i := slices.IndexFunc(s.tree.Columns, func(o sqltree.Output) bool { return strings.EqualFold(o.Name, e.Name) && !hasWindow(o.Expr) })
	if i < 0 {
		return []*expr{key}
	}
	const onMariaDB = "CASE WHEN 0 /*M! + 1*/ THEN "
	output := c.bind(s.tree.Columns[i].Expr, &scope{environment: s.environment, fields: s.fields})
	types := []typ{c.typeOf(output), c.typeOf(key)}
	switch {
	case output.same(key):
		return []*expr{key}
	case strings.HasPrefix(bare(clauses.Frame), "range") && strings.ContainsAny(clauses.Frame, "0123456789"): // it takes only one key
		return []*expr{compose(common(types), onMariaDB+"? ELSE ? END", output, key)}
	}
	return []*expr{compose(orNull(types[:1]), onMariaDB+"? END", output), compose(orNull(types[1:]), onMariaDB+"NULL ELSE ? END", key)}
}

func hasWindow(e *sqltree.Expr) bool {
	return e.Call != nil && e.Call.Over || slices.ContainsFunc(e.Args, hasWindow)
}

// scalar is like bind, for a clause that is about single rows.
func (c *compiler) scalar(e *sqltree.Expr, s *scope, clause string) *expr {
	return c.refuseCalls(c.bind(e, s), clause)
}

func (c *compiler) refuseCalls(e *expr, clause string) *expr {
	if e != nil && (e.contains(aggregate) || e.contains(window)) {
		refuse(e.place, "%s can't have an aggregate or a window function: compute it in a subquery in FROM", clause)
	}
	return e
}
