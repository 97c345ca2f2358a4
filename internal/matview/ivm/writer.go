package ivm

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// writer writes the statements of a view's steps.
type writer struct {
	*compiler
	steps   []*table
	indexes []*Index
	reads   map[string][]string
	costs   []string                     // of the current step
	known   map[*block]map[*item][]*item // see parents
}

// unlimited makes MySQL compute a subquery before the query around it.
const unlimited = " LIMIT 9223372036854775807"

var nullSafe = [3]string{sqldialect.SQLite: "IS", sqldialect.PostgreSQL: "IS NOT DISTINCT FROM", sqldialect.MySQL: "<=>"}

func (w *writer) quote(name string) string {
	if w.Dialect == sqldialect.MySQL {
		return "`" + name + "`"
	}
	return `"` + name + `"`
}

// col returns a column of a table with an alias, which may be "".
func (w *writer) col(alias string, c *column) string {
	return strings.TrimPrefix(alias+"."+w.quote(c.name), ".")
}

func (w *writer) cols(alias string, all []*column) []string {
	return mapped(all, func(c *column) string { return w.col(alias, c) })
}

func commas(all ...[]string) string { return strings.Join(slices.Concat(all...), ", ") }

// clause returns a keyword with its list, or "" if that is empty.
func clause(keyword, separator string, all []string) string {
	if len(all) == 0 {
		return ""
	}
	return " " + keyword + " " + strings.Join(all, separator)
}

func where(all ...string) string { return clause("WHERE", " AND ", all) }

func allOf(conditions []string) string {
	if len(conditions) == 0 {
		return "1 = 1"
	}
	return strings.Join(conditions, " AND ")
}

// match returns the conditions that two rows have the same values in some columns.
func (w *writer) match(a, b string, columns []*column) []string {
	return w.matchWith(a, columns, b, columns)
}

func (w *writer) matchWith(a string, columns []*column, b string, others []*column) []string {
	all := make([]string, len(columns))
	for i, c := range columns {
		operator := "="
		if c.typ.null {
			operator = nullSafe[w.Dialect]
		}
		all[i] = w.col(a, c) + " " + operator + " " + w.col(b, others[i])
	}
	return all
}

// matchBy is like match, for rows that an index on some of the columns finds.
func (w *writer) matchBy(indexed []*column, a, b string, columns []*column) []string {
	return w.offerOnly(indexed, columns, w.match(a, b, columns))
}

// offerOnly hides those conditions from the planner whose columns the wanted index lacks. There is one
// condition for each column. Without good statistics, the planner takes any index that fits one.
func (w *writer) offerOnly(indexed, columns []*column, conditions []string) []string {
	for i, c := range columns {
		if !slices.Contains(indexed, c) {
			conditions[i] = w.hidden(conditions[i])
		}
	}
	return conditions
}

// hidden returns a condition for which the planner takes no index. MySQL gets a hint instead.
func (w *writer) hidden(condition string) string {
	return fmt.Sprintf([3]string{sqldialect.SQLite: "+(%s)", sqldialect.PostgreSQL: "(%s) IS TRUE", sqldialect.MySQL: "%s"}[w.Dialect], condition)
}

// identity returns the columns that tell the rows of a step apart.
func (t *table) identity() []*column { return union(slices.Clone(t.find), t.key...) }

func digest(parts ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, parts...)))[:12]
}

// nameSteps names each step by a hash of its definition.
//
// A step that is filled twice may get other last digits for a sum of floats. Groups over it would then
// keep values that the other copy never had. So only views with the same last step share such a step.
func (w *writer) nameSteps() {
	name := func(t *table, salt ...any) {
		definition := []any{Format, t.form, t.inline, t.flips, w.cols("", t.find), w.definition(t)}
		if t.form != stream && slices.ContainsFunc(t.columns, w.mayBeTime) { // under the name without this, MySQL has texts
			definition = append(definition, "times")
		}
		if t.form != stream && slices.ContainsFunc(t.columns, func(c *column) bool { return w.keepsIntegers(t, c) }) {
			definition = append(definition, "integers") // under the name without this, SQLite has reals
		}
		for _, function := range slices.Sorted(maps.Keys(w.Functions)) {
			if strings.Contains(strings.ReplaceAll(w.definition(t), `"`, ""), function) {
				definition = append(definition, w.Functions[function].Digest)
			}
		}
		if w.Typed {
			definition = append(definition, w.typesIn(w.definition(t)))
		}
		t.name = w.Prefix + "_" + digest(append(definition, salt...)...)
	}
	for _, t := range w.steps {
		name(t)
	}
	last := w.steps[len(w.steps)-1].name
	for i, t := range w.steps {
		grouped := slices.ContainsFunc(w.steps[i+1:], func(later *table) bool { return later.form == groups })
		if grouped && slices.ContainsFunc(t.with(lookedUp), w.rounded) {
			name(t, last)
		} else {
			name(t)
		}
	}
	w.indexes = nil // their tables may have had other names
}

// typesIn returns the types of the tables' columns that some SQL may read.
func (w *writer) typesIn(sql string) (all []string) {
	for _, t := range w.Tables {
		for _, c := range t.Columns {
			if strings.Contains(sql, w.quote(t.Name)) && strings.Contains(sql, "."+w.quote(c.Name)) {
				all = append(all, t.Name+"."+c.Name+" "+c.Type.String())
			}
		}
	}
	slices.Sort(all)
	return all
}

// rounded reports whether a value that is looked up can depend on the order of rows.
func (w *writer) rounded(c *column) bool {
	return c.lookup.extreme == "" && !w.exact(c.typ) && !slices.Contains(lists, c.lookup.value.function())
}

// write names the steps, and returns them.
func (w *writer) write() (steps []*Step) {
	w.reads = map[string][]string{}
	w.known = map[*block]map[*item][]*item{}
	for _, t := range w.steps {
		t.changeAll(w.withDocuments)
	}
	w.nameSteps()
	for _, t := range w.steps {
		definition := w.definition(t)
		s := &Step{Name: t.name, Method: t.method(), Assumptions: w.assumptions(t)}
		w.costs = nil
		w.create(s, t, definition)
		switch {
		case t.constant():
		case t.inline:
			s.Follows, s.Merge = t.parts[0].items[0].table.name, w.merge(t)
		default:
			s.Feeds, s.Merge = w.feeds(t), w.merge(t)
		}
		if t.notes() {
			s.Clear = SQL("DELETE FROM " + w.quote(t.changes()) + w.ofBatch(""))
		}
		if t.form != stream {
			s.Fill = fmt.Sprintf("INSERT INTO %s (%s) %s", w.quote(t.name), commas(w.cols("", t.columns)), definition)
		}
		s.Cost = strings.Join(union([]string{t.cost()}, w.costs...), "; ")
		w.checkDivisions(t)
		w.checkShares(t)
		w.checkTotals(t)
		steps = append(steps, s)
	}
	return steps
}

// changes returns the name of the table for the changes of a step.
func (t *table) changes() string { return t.name + "_changes" }

// notes reports whether a step has that table.
func (t *table) notes() bool { return !t.constant() && (!t.inline || t.flips) }

// weighted reports whether the readers of a step get its changes with their weights, and don't look at its rows.
func (t *table) weighted() bool { return t.form == stream || t.flips }

// ofBatch returns the condition for the changes of this batch. SQLite keeps no others.
func (w *writer) ofBatch(alias string, more ...string) string {
	if w.Dialect != sqldialect.SQLite {
		more = append([]string{w.col(alias, batchColumn()) + " = " + hole(Batch, "")}, more...)
	}
	return where(more...)
}

func batchColumn() *column { return &column{name: "waltz_batch", typ: typ{kind: integer}} }

// method says how a step is kept.
func (t *table) method() string {
	switch {
	case t.constant():
		return "constant rows"
	case t.form == stream:
		return "differences, passed on and not stored"
	case t.again != nil && t.again.limit >= 0:
		return "the first rows, read again from an index"
	case t.again != nil:
		return "window functions, computed again for changed partitions"
	case t.form == rows:
		return "rows, by differences"
	case t.set:
		return "distinct values, by differences"
	case len(t.with(lookedUp)) > 0:
		return "groups, by differences and lookups"
	}
	return "groups, by differences"
}

// cost says what the time for a step grows with, apart from what its statements add.
func (t *table) cost() string {
	switch {
	case t.constant():
		return "nothing"
	case t.again != nil && t.again.limit >= 0:
		return "LIMIT and OFFSET"
	case t.again != nil:
		return "the number of changed partitions"
	case slices.ContainsFunc(t.parts, func(p *part) bool { return len(p.items) > 1 }):
		return "the changed rows and their join partners"
	}
	return "the changed rows"
}

// checkDivisions warns of those that can stop the sink. Only PostgreSQL takes them as errors.
func (w *writer) checkDivisions(t *table) {
	for _, p := range t.parts {
		rewrite(append(p.conditions(), t.exprsOf(p)...), func(e *expr) *expr {
			if e.kind == sqltree.Case { // that is how a division is guarded
				return e
			}
			if w.Dialect == sqldialect.PostgreSQL && e.divides() && (e.args[1].column == nil || e.args[1].column != e.args[1].item.table.count) {
				w.warn(e.args[1].place, "if this is 0 at the end of a batch, the SELECT fails, which breaks the view or stops the batch: write nullif(…, 0)")
			}
			return nil
		})
	}
}

// checkShares warns of rows that are joined to a count or a sum over themselves, as for their share of
// a total. Each new row then changes all rows of its group.
func (w *writer) checkShares(t *table) {
	for _, p := range t.parts {
		for _, it := range p.items {
			if g := it.table; g.form != groups || g.set || g.few() || !readsCounter(it, t.exprsOf(p)) {
				continue
			}
			for _, other := range w.fanOut(p.block, it) {
				if other.table.form == base && slices.Contains(it.table.baseTables(), other.table.name) {
					w.warn(it.place, "each change in %s changes a count or a sum of this subquery, and so all rows that are joined to it: "+
						"materialize the subquery on its own, and join it in "+sqltree.PlainView, other.table.describe())
				}
			}
		}
	}
}

// checkTotals is like checkShares, for a sum or a count that a rule keeps.
func (w *writer) checkTotals(t *table) {
	for _, p := range t.parts {
		read := collect(sqltree.Column, slices.Concat(p.conditions(), t.exprsOf(p))...)
		for _, it := range p.items {
			total := find(read, func(e *expr) bool { return e.item == it && e.column.total })
			if total == nil {
				continue
			}

			// A function such as unnest has only the elements of one row.
			many := find(w.fanOut(p.block, it), func(other *item) bool { return !other.expands() })
			if many != nil {
				w.warn(it.place, "each event that adds to the total %s of %s affects all rows of %s that are joined to it: join the total in "+sqltree.PlainView,
					total.column.name, it.table.describe(), many.table.describe())
			}
		}
	}
}
