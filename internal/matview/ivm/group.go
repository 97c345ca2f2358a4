package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// grouping plans a GROUP BY. Its block reads the step.
type grouping struct {
	*compiler
	*block
	step    *table
	input   *block
	keys    []*expr                            // over input
	reader  func() (*block, func(*expr) *expr) // of input, for each step that needs it
	lift    func(*expr) *expr                  // for the step's own part
	results [][2]*expr                         // aggregates, and their values
	spelled [][2]*expr                         // keys that have several spellings, and the one that is shown
	values  []*values
	rows    *lookup // the step with all rows; nil until an aggregate needs it
}

// lookup is a subquery for the value of a group.
type lookup struct {
	item     *item
	group    []*column // of the item's table: the same as those of the group's step
	find     []*column // those of them that an index has
	value    *expr     // an aggregate, or else the column by which the first row is chosen
	prefix   *column   // of that column, or nil
	overlong *column   // see [compiler.overlong]; may be nil
	single   bool      // the prefix determines the value
	extreme  string    // min or max
	lift     func(*expr) *expr
}

// values is a step with the distinct values of an expression in each group.
type values struct {
	of      *expr
	spelled bool // it has each spelling of a value
	lookup
	counts *part // for the distinct counters; nil if there are none
}

// group plans the groups of a block, with the aggregates that some expressions have.
func (c *compiler) group(at place, b *block, keys, exprs []*expr, global bool) *grouping {
	g := &grouping{compiler: c, input: b, keys: only(keys, func(e *expr) bool { return !e.constant() })}
	g.addDependents(exprs)
	calls := collect(aggregate, exprs...)
	attach := func(e *expr) *expr { return c.attach(b, e, false) }
	rewrite(slices.Concat(g.keys, calls), attach)
	g.reader = func() (*block, func(*expr) *expr) { return b, attach }
	if !every(mapped(calls, attach), g.linear) || len(g.looseKeys()) > 0 { // several steps need the changes
		reader := c.streamed(at, b)
		g.reader = func() (*block, func(*expr) *expr) {
			b, lift := reader()
			return b, func(e *expr) *expr { return lift(attach(e)) }
		}
	}
	var own *block
	own, g.lift = g.reader()
	g.step = c.newStep(at, groups, own)
	g.step.key = c.addAll(g.step, mapped(g.keys, g.lift))
	g.step.find, g.step.global, g.step.set = c.findBy(g.step, g.step.key), global, len(calls) == 0
	g.block, _ = over(g.step)
	g.spell()
	for _, call := range calls {
		g.results = append(g.results, [2]*expr{call, g.result(attach(call))})
	}
	return g
}

// addDependents adds the columns to the key that expressions read outside of aggregates. The key must
// determine them.
func (g *grouping) addDependents(exprs []*expr) {
	keyed := only(g.input.items, func(it *item) bool {
		return every(it.cols(it.table.key), func(e *expr) bool { return slices.ContainsFunc(g.keys, e.same) })
	})
	known := g.determined(g.input, keyed)
	rewrite(exprs, func(e *expr) *expr {
		switch {
		case e.kind == aggregate, slices.ContainsFunc(g.keys, e.same):
		case e.kind != sqltree.Column:
			return nil
		case len(g.keys) > 0 && slices.Contains(known, e.item) && g.Dialect == sqldialect.PostgreSQL && g.Service:
			refuse(e.place, "put %s into GROUP BY, too", e.column.name)
		case len(g.keys) > 0 && slices.Contains(known, e.item) && g.Dialect == sqldialect.PostgreSQL:
			refuse(e.place, "PostgreSQL does not see the key of a sink's table, which is a view: put %s into GROUP BY, too", e.column.name)
		case len(g.keys) > 0 && slices.Contains(known, e.item):
			g.keys = append(g.keys, e)
		default:
			refuse(e.place, "%s has several values in a group: put it into GROUP BY, or into an aggregate such as max", e.column.name)
		}
		return e
	})
}

// translate returns an expression over the groups as one over the step.
func (g *grouping) translate(e *expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if i := slices.IndexFunc(g.results, func(r [2]*expr) bool { return r[0].same(e) }); i >= 0 {
			return placed(g.results[i][1], e.place)
		}
		if i := slices.IndexFunc(g.spelled, func(s [2]*expr) bool { return s[0].same(e) }); i >= 0 {
			return placed(g.spelled[i][1], e.place)
		}
		if i := slices.IndexFunc(g.keys, e.same); i >= 0 {
			return placed(g.items[0].col(g.add(g.step, g.lift(g.keys[i]))), e.place)
		}
		if e.kind == sqltree.Column {
			refuse(e.place, "with DISTINCT, ORDER BY can have only what is selected: add %s to the columns", e.column.name)
		}
		return nil
	})
}

// placed returns an expression as if it were written at some place.
func placed(e *expr, at place) *expr {
	out := *e
	out.place = at
	return &out
}

// simple reports whether an aggregate has at most one argument, which is no row such as (a, b), and no order.
func simple(call *expr) bool {
	return call.call.arguments <= 1 && len(call.call.directions) == 0 && every(call.arguments(), func(e *expr) bool { return e.name != "row" })
}

// counted reports whether counters can keep an aggregate.
func (g *grouping) counted(call *expr) bool {
	return simple(call) && (call.name == "count" || (call.name == "sum" || call.name == "avg") && g.summable(g.typeOf(call.args[0])))
}

func (g *grouping) linear(call *expr) bool {
	return g.counted(call) && !call.call.distinct && !g.keepsScale(call)
}

// result adds the columns for an aggregate, and returns its value.
func (g *grouping) result(call *expr) *expr {
	arg := integerOf(1)
	if call.call.arguments > 0 {
		arg = call.args[0]
	}
	t := g.typeOf(arg)
	for _, condition := range call.filters() {
		t.null = true
		arg = compose(t, "CASE WHEN ? THEN ? END", condition, arg)
	}
	switch extreme := call.name == "min" || call.name == "max"; {
	case g.counted(call) && call.name == "count":
		return g.counter(arg, nil, call.call.distinct)
	case g.counted(call):
		return g.sum(call, arg, t)
	case extreme && simple(call) && !arg.constant() && (narrow(t) || t.kind == text || g.Dialect == sqldialect.SQLite):
		l := g.valuesOf(arg, t.loose()).lookup
		l.extreme, t.null = call.name, t.null || g.step.global
		return g.items[0].col(g.step.newColumn(call.name, nil, column{typ: t, role: lookedUp, lookup: &l}))
	}
	return g.recomputed(call)
}

// counter returns the count of the values of an expression, or the sum of a function of them.
func (g *grouping) counter(arg *expr, summed func(*expr) *expr, distinct bool) *expr {
	wanted, name := column{typ: typ{kind: integer}, role: counter, sum: summed != nil, distinct: distinct}, "count"
	e, own := g.lift(arg), g.step.parts[0]
	if summed != nil {
		e, name = summed(e), "sum"
		wanted.typ = g.typeOf(e)
		wanted.typ.null = false
	} else if !distinct && !g.typeOf(arg).null {
		return g.items[0].col(g.step.count)
	}
	for _, col := range g.step.with(counter) {
		if col.sum == wanted.sum && col.distinct == distinct && own.exprs[col].same(e) {
			return g.items[0].col(col)
		}
	}
	col := g.step.newColumn(name, nil, wanted)
	if own.exprs[col] = e; distinct {
		v := g.valuesOf(arg, false)
		if v.counts == nil {
			v.counts = &part{&block{items: []*item{v.item}}, map[*column]*expr{}}
			for i, key := range g.step.with(value) {
				v.counts.exprs[key] = v.item.col(v.group[i])
			}
			g.step.extra, v.item.table.flips = append(g.step.extra, v.counts), true
		}
		if v.counts.exprs[col] = v.value; summed != nil {
			v.counts.exprs[col] = summed(v.value)
		}
	}
	return g.items[0].col(col)
}

// sum returns the value of sum or avg, whose argument has the type t.
func (g *grouping) sum(call, arg *expr, t typ) *expr {
	total := func(t typ, template string) *expr {
		return g.counter(arg, func(e *expr) *expr {
			return compose(t, template, slices.Repeat([]*expr{e}, strings.Count(template, "?"))...)
		}, call.call.distinct)
	}
	var sum *expr
	switch result := (typ{kind: t.kind, scale: t.scale, wild: t.wild, divided: t.divided, varied: t.varied}); {
	case g.Dialect == sqldialect.SQLite && t.kind == decimal: // only whole numbers are exact there; in two parts, they have 85 bits
		unit := "1" + strings.Repeat("0", t.scale) + ".0"
		high := "round(? * " + unit + " / 4294967296.0)"
		sum = compose(result, "(? * 4294967296.0 + ?) / "+unit,
			total(typ{kind: decimal}, high), total(typ{kind: integer}, "CAST(round(? * "+unit+") - "+high+" * 4294967296.0 AS INTEGER)"))
		if t.mixed && call.name == "sum" { // the sum of only integers is one
			result.mixed = true
			sum = compose(result, "CASE WHEN ? > 0 THEN ? ELSE CAST(? AS INTEGER) END", total(typ{kind: integer}, "typeof(?) = 'real'"), sum, sum)
		}
	case t.wild: // these would never leave a sum again
		special := func(value string) *expr {
			return total(typ{kind: integer}, fmt.Sprintf("CASE WHEN ? = '%s'::numeric THEN 1 ELSE 0 END", value))
		}
		sum = compose(result, "? + CASE WHEN ? > 0 THEN 'NaN' ELSE 0::numeric END + CASE WHEN ? > 0 THEN 'Infinity' ELSE 0::numeric END - CASE WHEN ? > 0 THEN 'Infinity' ELSE 0::numeric END",
			total(typ{kind: decimal}, "CASE WHEN abs(?) < 'Infinity'::numeric THEN ? END"), special("NaN"), special("Infinity"), special("-Infinity"))
	default:
		sum = g.counter(arg, func(e *expr) *expr { return e }, call.call.distinct)
	}
	if g.pads(call) {
		g.paddedSums = append(g.paddedSums, mapped(collect(sqltree.Column, sum), func(e *expr) *column { return e.column })...)
		if g.keepsScale(call) {
			sum = g.trimmed(call, sum)
		}
	}
	if !t.null && !g.step.global && call.name == "sum" {
		return sum
	}
	count := g.counter(arg, nil, call.call.distinct)
	if t.null = true; call.name == "sum" {
		return compose(t, sumOrNull, count, sum)
	}
	t.kind, t.divided = [3]kind{sqldialect.SQLite: float, sqldialect.PostgreSQL: decimal, sqldialect.MySQL: quotient}[g.Dialect], g.Dialect == sqldialect.PostgreSQL
	return compose(t, [3]string{sqldialect.SQLite: "CAST(? AS REAL)", sqldialect.PostgreSQL: "CAST(? AS numeric)", sqldialect.MySQL: "?"}[g.Dialect]+perCount, sum, count)
}

// helper returns a lookup in a new step that reads the stream and has the columns of the groups.
func (g *grouping) helper(f form) *lookup {
	b, lift := g.reader()
	t := g.newStep(g.step.place, f, b)
	_, it := over(t)
	key := g.addAll(t, mapped(g.keys, lift))
	l := &lookup{item: it, find: g.findBy(t, key), lift: lift}
	l.group, t.set, t.inline = t.with(value), true, true
	t.key, t.find = key, slices.Clone(l.find)
	return l
}

// valuesOf returns the step with the distinct values of an expression.
func (g *grouping) valuesOf(e *expr, spelled bool) *values {
	if v := find(g.values, func(v *values) bool { return v.of.same(e) && v.spelled == spelled }); v != nil {
		return v
	}
	v := &values{of: e, spelled: spelled, lookup: *g.helper(groups)}
	t, lifted := v.item.table, v.lift(e)
	col := g.add(t, lifted)
	if col.typ.null {
		t.parts[0].where = append(t.parts[0].where, notNull(lifted))
	}
	if !slices.Contains(t.key, col) {
		col.typ.null, t.key = false, append(slices.Clone(t.key), col)
		switch prefix := g.prefix(lifted); {
		case prefix != nil:
			if overlong := g.overlong(lifted); overlong != nil {
				v.overlong = g.add(t, overlong)
				t.find = append(t.find, v.overlong)
			}
			v.prefix = g.add(t, prefix)
			v.prefix.typ.null = false
			t.find = append(t.find, v.prefix)
		case col.typ.wide():
			t.find = append(t.find, g.findBy(t, []*column{col})...)
		default:
			t.find = append(t.find, col)
		}
	}
	if spelled {
		t.key = append(slices.Clone(t.key), g.add(t, g.spelling(lifted)))
	}
	v.value, g.values = v.item.col(col), append(g.values, v)
	return v
}

// recomputed returns the value of an aggregate that has to read all rows of a group.
func (g *grouping) recomputed(call *expr) *expr {
	if g.rows == nil {
		g.rows = g.helper(rows)
		t := g.rows.item.table
		t.key = g.addAll(t, mapped(g.lineage(g.input), g.rows.lift))
		t.find = g.findBy(t, t.key)
	}
	l := *g.rows
	t := g.opaqueType(call.name, mapped(call.arguments(), g.typeOf))
	if call.call.within {
		t = g.opaqueType(call.name, mapped(sorted(call.order()), g.typeOf))
	}
	stored := g.compiler.lift(l.item, l.lift(call))
	var tieBreak []*expr
	if g.listing(call.name) {
		if !call.call.distinct {
			tieBreak = l.item.cols(l.item.table.key)
		} else if len(call.call.directions) == 0 {
			tieBreak = stored.arguments()[:1]
		}
	}
	l.value = stored.spelled(tieBreak)
	remedy := ""
	if call.name == "count" {
		t.kind, remedy = integer, ": count the rows of a subquery with SELECT DISTINCT"
	}
	if call.name == "min" || call.name == "max" {
		t.document = picksDocument(call)
		remedy = ": cast its argument to a number or a text"
	}
	if call.name == "sum" || call.name == "avg" {
		remedy = [3]string{sqldialect.SQLite: ": write round(…, digits) around its argument", sqldialect.PostgreSQL: ": if it adds numbers, cast them to numeric", sqldialect.MySQL: ": cast its argument to decimal(P, S)"}[g.Dialect]
		if g.typeOf(call.args[0]).number() {
			t.kind = float
		}
	}
	g.warn(call.place, "this %s can't be kept by differences, so each batch reads all rows of the groups that it changes%s", call.name, remedy)
	return g.items[0].col(g.step.newColumn(call.name, nil, column{typ: t, role: lookedUp, lookup: &l}))
}

// The templates with which a step of groups gives a sum, and ends an average.
const (
	sumOrNull = "CASE WHEN ? > 0 THEN ? END"
	perCount  = " / NULLIF(?, 0)"
)
