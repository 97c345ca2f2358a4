package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// feeds returns the statements that note the changes of a step.
func (w *writer) feeds(t *table) (all []Feed) {
	if t.again != nil {
		return []Feed{{t.parts[0].items[0].table.name, true, w.note(t, w.comparedAgain(t))}}
	}
	for _, p := range slices.Concat(t.parts, t.extra) {
		for _, it := range p.items {
			for _, after := range []bool{false, true} {
				if it.table.constant() || it.table.weighted() && !after {
					continue
				}
				for _, band := range w.bands(t, p, it) {
					x := w.term(p, it, after, false, band)
					from := x.from()
					if w.Dialect == sqldialect.MySQL && x.ranges && t.form == groups { // for GROUP BY, it would rather read a whole index
						from += unlimited
					}
					all = append(all, Feed{it.table.name, after, w.note(t, w.weighted(t, p, from, x.name, after))})
				}
				if !it.left || rejectsNull(p.where, it) {
					continue
				}
				from, name := w.term(p, it, after, true, nil).displaced(t.exprsOf(p))
				all = append(all, Feed{it.table.name, after, w.note(t, w.weighted(t, p, from, name, !after))})
			}
		}
	}
	return append(all, w.ticks(t)...)
}

// note returns the statement that adds the result of a query to the changes of a step.
func (w *writer) note(t *table, query string) SQL {
	own := [3][]string{sqldialect.PostgreSQL: {"waltz_batch"}, sqldialect.MySQL: {"waltz_batch", "waltz_id"}}[w.Dialect]
	values := [3]string{sqldialect.PostgreSQL: hole(Batch, "") + ", ", sqldialect.MySQL: hole(Batch, "") + ", UUID_SHORT(), "}[w.Dialect]
	return SQL(fmt.Sprintf("INSERT INTO %s (%s) SELECT %s%s", w.quote(t.changes()),
		commas(mapped(own, w.quote), w.cols("", t.with(value, counter))), values, strings.TrimPrefix(query, "SELECT ")))
}

// weighted returns the changes that some rows of a part make, if they are added or else taken away.
func (w *writer) weighted(t *table, p *part, from string, name func(*expr) string, added bool) string {
	sign, weight := map[bool]string{false: "-"}[added], ""
	if it := p.items[0]; it.table.weighted() {
		weight = name(it.col(it.table.count))
	}
	stored := t.with(value, counter)
	if t.form != groups {
		selected := w.selected(p, stored, name)
		if selected[0] = sign + "1"; weight != "" {
			selected[0] = weight
		}
		selected[0] += " AS " + w.col("", t.count)
		return "SELECT " + commas(selected) + from
	}
	given := only(stored, func(c *column) bool { return p.exprs[c] != nil && (!c.distinct || p != t.parts[0]) })
	inner := w.selected(p, given, name)
	if weight != "" {
		inner = append(inner, weight+" AS waltz_weight")
	}
	query := fmt.Sprintf("SELECT %s FROM (SELECT %s%s) AS x", commas(mapped(stored, func(c *column) string {
		x := w.col("x", c)
		switch {
		case c.role == value:
		case !slices.Contains(given, c):
			x = "0"
		case weight == "" && c.sum:
			x = sign + "COALESCE(sum(" + x + "), 0)"
		case weight == "":
			x = sign + "count(" + x + ")"
		case c.sum && w.Dialect == sqldialect.PostgreSQL:
			x = "COALESCE(sum(CAST(x.waltz_weight AS numeric) * " + x + "), 0)"
		case c.sum && w.Dialect == sqldialect.MySQL: // a negative weight times an unsigned value is out of range
			x = "COALESCE(sum(CAST(x.waltz_weight AS decimal(20)) * " + x + "), 0)"
		case c.sum:
			x = "COALESCE(sum(x.waltz_weight * " + x + "), 0)"
		case c == t.count:
			x = "sum(x.waltz_weight)"
		default:
			x = "sum(CASE WHEN " + x + " IS NOT NULL THEN x.waltz_weight ELSE 0 END)"
		}
		return x + " AS " + w.col("", c)
	})), commas(inner), from) + w.groupBy("x", t)
	switch {
	case t.inline:
		query += " HAVING sum(x.waltz_weight) <> 0"
	case len(t.key) == 0:
		query += " HAVING count(*) > 0"
	}
	return query
}

// changed returns the changes of a step in this batch, summed for each row of the step.
func (w *writer) changed(t *table) string {
	if t.inline {
		p := t.parts[0]
		x := w.term(p, p.items[0], true, false, nil)
		query := w.weighted(t, p, x.from(), x.name, true)
		if t.form == groups {
			return query
		}
		return w.netted(t, "("+query+") AS c")
	}
	return w.netted(t, w.quote(t.changes())+" AS c"+w.ofBatch("c"))
}

// netted returns the sums of the changes in some FROM, without those that cancel.
func (w *writer) netted(t *table, from string) string {
	return fmt.Sprintf("SELECT %s FROM %s%s HAVING %s", commas(mapped(t.with(value, counter), func(c *column) string {
		switch name := w.col("c", c); {
		case c.role == value:
			return name
		case w.Dialect == sqldialect.PostgreSQL && !c.sum: // numeric is slower
			return "CAST(sum(" + name + ") AS bigint) AS " + w.col("", c)
		default:
			return "sum(" + name + ") AS " + w.col("", c)
		}
	})), from, w.groupBy("c", t), w.differs(t, "c"))
}

// differs returns the condition that the changes of a row don't cancel. A value that is looked up can change even if
// they do, so then any change counts.
func (w *writer) differs(t *table, alias string) string {
	if len(t.with(lookedUp)) > 0 {
		return "count(*) > 0"
	}
	return strings.Join(mapped(t.with(counter), func(c *column) string { return "sum(" + w.col(alias, c) + ") <> 0" }), " OR ")
}

// comparedAgain returns the difference between the rows of a step and what they are now, where its input has changed.
func (w *writer) comparedAgain(t *table) string {
	a, input := t.again, t.parts[0].items[0].table
	own := func(columns []*column) []*column {
		return mapped(columns, func(c *column) *column { return w.add(t, t.parts[0].items[0].col(c)) })
	}
	partition := union(slices.Clone(a.find), a.partition...)
	now, before := w.everything(t.parts[0].block), " FROM "+w.quote(t.name)+" AS t1"
	switch {
	case a.limit >= 0:
		now = w.firstOfAll(t)
	case len(partition) == 0:
		w.costs = append(w.costs, "all rows of "+input.describe())
	default:
		changed := fmt.Sprintf(" FROM (SELECT DISTINCT %s FROM (%s) AS d) AS k", commas(w.cols("d", partition)), w.changed(input))
		stored := w.offerOnly(own(a.find), own(partition), w.matchWith("t1", own(partition), "k", partition))
		before = changed + w.probe(t, "t1", w.index(t, ordered(own(a.find))), false, stored, nil)
		remedy := w.wholePartitions(t)
		if remedy == "" {
			now = w.firstRows(t, changed, partition)
			break
		}
		w.costs = append(w.costs, "all rows in them")
		if !within(input.key, partition) && !w.warned(t.place) {
			w.warn(t.place, "each batch computes this window function again for all rows of the partitions that it changes: %s", remedy)
		}
		now = changed + w.probe(input, "t1", w.index(input, ordered(a.find)), false, w.matchBy(a.find, "t1", "k", partition), nil)
	}
	old := w.cols("t1", t.columns)
	old[0] = "-1"
	return w.netted(t, fmt.Sprintf("(%s UNION ALL SELECT %s%s) AS c", w.computed(t, now), commas(old), before))
}
