package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// subquery is a SELECT in an expression. The args of that expression are the left side of IN, ANY
// or ALL, and then the columns that the SELECT reads from the query around it.
//
// It is planned when the block is known that evaluates it: as steps with at most one row for each
// value of these columns, which are joined to the block.
type subquery struct {
	tree   *sqltree.Select
	env    *environment
	tested int         // number of args on the left side
	names  [][2]string // of the other args
	typ    typ
	traits traits
	json   bool   // SQLite: the expression of its result may have the subtype of JSON
	guard  *guard // while it is planned; may be nil
}

func (c *compiler) bindSubquery(e *expr, tree *sqltree.Select, s *scope) {
	if c.Dialect == sqldialect.MySQL && len(e.args) > 0 && (tree.Limit >= 0 || tree.Offset > 0) {
		refuse(e.place, "MySQL and MariaDB take no LIMIT in the subquery of IN, ANY or ALL: move it into a subquery in its FROM")
	}
	around := *s
	around.aliases = nil
	o := &correlation{scope: &around}
	problems := c.problems
	outs := c.clauses(tree, s.environment, o).outs // only to find the columns
	c.problems = problems
	if origin := c.firstQuotient(outs); origin != nil && e.name == "scalar" {
		e.rounded = origin
	} else if origin != nil && e.name != "exists" {
		c.warnOfRounding(origin)
	}
	e.sub = &subquery{tree: tree, env: s.environment, tested: len(e.args), names: o.names, typ: typ{null: true}}
	if e.name == "scalar" || e.name == "array" {
		e.sub.traits = c.traitsIn(outs)
		e.sub.json = c.Dialect == sqldialect.SQLite && !c.Uncorrected && len(outs) == 1 && outs[0].has(givesJSON)
	} else if len(e.args) == len(outs) { // IN, ANY or ALL
		c.checkZonesOfColumns(&query{outs: e.args}, &query{outs: outs})
	}
	e.args = append(e.args, o.args...)
	if e.name != "scalar" && e.name != "array" {
		e.sub.typ = typ{kind: c.truth(), null: e.name != "exists"}
	}
}

// attach joins the subqueries of an expression to a block, and returns the expression without them.
// With lenient, null counts as false.
func (c *compiler) attach(b *block, e *expr, lenient bool) *expr {
	return c.attachGuarded(b, e, lenient, nil)
}

// attachGuarded is like attach, for an expression that is evaluated only if some conditions hold.
func (c *compiler) attachGuarded(b *block, e *expr, lenient bool, guards []*expr) *expr {
	if !e.contains(sqltree.Subquery) {
		return e
	}
	out := *e
	out.args = make([]*expr, len(e.args))
	for i, arg := range e.args {
		onlyTrue := lenient && (e.is("and") || e.is("or")) || e.decides(i)
		out.args[i] = c.attachGuarded(b, arg, onlyTrue, slices.Concat(guards, e.guardsOf(i, lenient)))
	}
	if e.kind != sqltree.Subquery {
		return &out
	}
	if lenient && e.sub.tested > 0 { // that value serves no other use
		out.number = 1
	}
	key := &out
	guardedKey := &expr{kind: made, args: append([]*expr{key}, guards...)}
	for _, done := range b.attached {
		if done[0].same(key) || done[0].same(guardedKey) {
			return done[1]
		}
	}
	sub := *e.sub
	sub.guard = &guard{conditions: guards}
	planned := out
	planned.sub = &sub
	value := *braced(c.valueOf(b, &planned, lenient))
	if sub.guard.used {
		key = guardedKey
	}
	c.checkJoins(e.place, b)
	value.place = e.place
	value.rounded = e.rounded
	b.attached = append(b.attached, [2]*expr{key, &value})
	return &value
}

// valueOf joins a subquery to a block, and returns its value. Its args have no subqueries.
func (c *compiler) valueOf(b *block, e *expr, lenient bool) *expr {
	switch e.name {
	case "scalar":
		return c.scalarValue(b, e)
	case "array":
		return c.array(b, e)
	case "exists":
		return c.found(b, c.partners(b, e, nil))
	}
	return c.quantified(b, e, lenient)
}

// require keeps only the rows of a block for which a subquery is true.
func (c *compiler) require(b *block, e *expr) {
	if e.name != "exists" && e.name != "in" {
		condition := c.attach(b, e, true)
		b.where = append(b.where, condition)
		return
	}
	attached := *e
	attached.args = mapped(e.args, func(arg *expr) *expr { return c.attach(b, arg, false) })
	it := c.partners(b, &attached, equalTo)
	b.items = append(b.items, it)
	b.where = append(b.where, it.on...)
	it.on = nil
	c.checkJoins(e.place, b)
}

// checkJoins refuses a block whose subqueries make more joins than the database takes. The changed
// keys are one more table.
func (c *compiler) checkJoins(at place, b *block) {
	most, limited := map[sqldialect.Dialect]int{sqldialect.SQLite: 63, sqldialect.MySQL: 60}[c.Dialect]
	if limited && len(b.items) > most {
		refuse(at, "with its subqueries, this SELECT joins more than %d tables: compute some of them in a subquery with DISTINCT or GROUP BY", most)
	}
}

// open resolves the names of a subquery that a block evaluates.
func (c *compiler) open(b *block, e *expr) (*clauses, *correlation) {
	o := &correlation{block: b, guard: e.sub.guard, names: e.sub.names, args: slices.Clone(e.args[e.sub.tested:])}
	s := c.clauses(e.sub.tree, e.sub.env, o)
	switch want := max(1, e.sub.tested); {
	case e.name == "exists", len(s.outs) == want:
	case e.name == "scalar":
		refuse(e.place, "a subquery that gives a value can be kept only with one column: write one for each column, or IN")
	default:
		refuse(e.place, "the subquery has %d columns, and must have %d", len(s.outs), want)
	}
	return s, o
}

// test returns the conditions that a row y of a subquery must meet, given the values x on its left
// side.
type test func(x, y []*expr) []*expr

func equalTo(x, y []*expr) []*expr {
	all := make([]*expr, len(x))
	for i := range x {
		all[i] = equal(y[i], x[i])
	}
	return all
}

// partners returns an item that has one row for a row of a block if a subquery has any that pass a
// test, which may be nil. The item's on has the conditions of the join.
func (c *compiler) partners(b *block, e *expr, passes test) *item {
	q, o := c.rowsOf(b, e)
	var tested []pair
	if passes != nil {
		x := mapped(e.args[:e.sub.tested], func(arg *expr) *expr { return c.parameter(o, arg) })
		for _, condition := range mapped(passes(x, q.outs), c.withConversions) {
			if sides := condition.sides(); sides != nil && uncorrelated(sides[0][0]) && c.groupable(sides[0][0], sides[0][1]) {
				tested = append(tested, pair{inner: sides[0][0], outer: sides[0][1]})
			} else {
				q.where = append(q.where, condition)
			}
		}
	}
	if len(tested) == 0 {
		var steady bool
		q.block, steady = c.reduced(e.place, q.block, o)
		if steady { // an extreme is joined below, where only the rows that it passes are read
			q.items[0].on = mapped(q.where, o.given)
			return q.items[0]
		}
	}
	pairs, _ := c.decorrelate(q.block, nil)
	pairs = append(pairs, tested...)
	g := c.group(e.place, q.block, inners(pairs), nil, false)
	it := g.items[0]
	it.on = mapped(c.matching(mapped(inners(pairs), g.translate), pairs), o.given)
	return it
}

// rowsOf plans a subquery of which only the set of rows matters.
func (c *compiler) rowsOf(b *block, e *expr) (*query, *correlation) {
	s, o := c.open(b, e)
	tree := *s.tree
	s.tree = &tree
	if len(e.sub.names) > 0 && tree.Offset == 0 { // these clauses would only cost steps
		if e.name == "exists" && !s.global() {
			s.outs = nil
			s.distinctOn = nil
			s.order = nil
			if tree.Limit > 0 {
				tree.Limit = -1
			}
		}
		tree.Distinct = tree.Distinct && s.limited()
	}
	q := c.finish(s)
	if e.name != "exists" {
		q.outs = mapped(q.outs, func(e *expr) *expr { return c.attach(q.block, e, false) })
	}
	return q, o
}

// found left-joins an item to a block, and returns the condition that it has a row.
func (c *compiler) found(b *block, it *item) *expr {
	c.addLeft(b, it)
	return compose(typ{kind: c.truth()}, "? IS NOT NULL", it.col(it.table.count))
}

// scalarValue returns the value of a subquery's only row, or null if it has none. A second row is
// an error where the value is evaluated. SQLite takes the first row.
func (c *compiler) scalarValue(b *block, e *expr) *expr {
	s, o := c.open(b, e)
	single := s.global() || s.tree.Limit == 0 || s.tree.Limit == 1
	q := c.finish(s)
	if single || len(c.determined(q.block, nil)) == len(q.items) {
		return c.joinRow(o, q)[0]
	}
	if c.Dialect != sqldialect.SQLite {
		q.order = nil
		q.block.order = nil
	}
	first := c.joinRow(o, c.finish(&clauses{query: q, tree: &sqltree.Select{Limit: 1}}))[0]
	if c.Dialect == sqldialect.SQLite {
		return first
	}
	count := c.summary(b, e, func(*query) []*expr { return []*expr{aggregateOf(e.place, "count")} })[0]
	// The database raises its own error. The kind says that this expression can fail.
	twice := compose(typ{}, "CASE WHEN ? > 1 THEN (SELECT ? UNION ALL SELECT ?) END", count, count, count)
	twice.kind = sqltree.Other
	t := c.typeOf(first)
	t.null = true
	return compose(t, "CASE WHEN ? IS NULL THEN ? END", twice, first)
}

// array returns the value of ARRAY(SELECT …).
func (c *compiler) array(b *block, e *expr) *expr {
	list := c.summary(b, e, func(q *query) []*expr {
		call := aggregateOf(e.place, "array_agg", q.outs[0])
		for _, k := range q.order {
			call.args = append(call.args, k.expr)
			call.call.directions = append(call.call.directions, k.direction)
		}
		return []*expr{call}
	})
	return compose(typ{json: c.typeOf(list[0]).json}, "COALESCE(?, '{}')", list[0])
}

func aggregateOf(at place, name string, args ...*expr) *expr {
	return &expr{place: at, kind: aggregate, name: name, args: args, call: &call{arguments: len(args)}}
}

// summary returns the values of some aggregates over the rows of a subquery.
func (c *compiler) summary(b *block, e *expr, aggregates func(*query) []*expr) []*expr {
	s, o := c.open(b, e)
	q := c.finish(s)
	q.outs = aggregates(q)
	q.order = nil
	return c.joinRow(o, c.finish(&clauses{query: q, tree: &sqltree.Select{Limit: -1}}))
}

// joinRow joins a query with at most one row to the block around it, and returns its columns.
func (c *compiler) joinRow(o *correlation, q *query) []*expr {
	b := o.block
	if q.total() {
		o.adopt(q)
		b.items = append(b.items, q.items...)
		return mapped(q.outs, func(e *expr) *expr { return c.attach(b, e, false) })
	}
	c.makeOptional(o, q)
	fields := mapped(q.outs, func(e *expr) field { return field{expr: e} })
	c.leftJoin(q.place, b, q.block, fields)
	return mapped(fields, func(f field) *expr { return f.expr })
}

// total reports whether a block has a row for all values of its parameters, because it has only
// left joins.
func (b *block) total() bool {
	return len(b.where) == 0 && every(b.withoutUnit(), func(it *item) bool { return it.left })
}

// makeOptional prepares a query to be left-joined to the block around it. If it has parameters, it
// becomes one item whose WHERE reads that block. Its outputs are then evaluated after the join, and
// so only for the rows that the block asks for.
func (c *compiler) makeOptional(o *correlation, q *query) {
	if every(slices.Concat(q.conditions(), q.outs), uncorrelated) {
		return
	}
	q.outs = mapped(q.outs, func(e *expr) *expr { return c.attach(q.block, e, false) })
	if !every(q.joinConditions(), uncorrelated) {
		pairs, _ := c.joinOuter(q.block, nil)
		q.where = append(q.where, c.matching(inners(pairs), pairs)...)
	}
	if len(q.items) != 1 {
		conditions := only(q.where, correlated)
		q.where = only(q.where, uncorrelated)
		b, it := over(c.store(q.place, q.block))
		lift := func(e *expr) *expr { return c.lift(it, e) }
		b.where = mapped(conditions, lift)
		q.outs = mapped(q.outs, lift)
		q.block = b
	}
	it := q.items[0]
	q.where = mapped(q.where, o.given)
	q.outs = mapped(q.outs, func(e *expr) *expr {
		e = o.given(e)
		if e.strict(it) {
			return e
		}
		return c.ifPresent(it, e)
	})
}
