package ivm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Grouping sets are one GROUP BY. Its input is joined with a constant table that has the number of
// each set. The groups have that number in their key, and null for each value that is not in the
// set.

// groupingSets are those of one query.
type groupingSets struct {
	*compiler
	keys   []*expr // tagged; each once
	sets   [][]int // indexes in keys
	number *expr   // of the set
	masked []*expr // for each key: its value, or null in the sets that lack it
}

// totals are the empty grouping sets. Each can have its row even without input.
type totals struct {
	number *expr // of the set
	always *expr // over the same item: whether the set has a row without input
}

// tagName marks an expression that only wraps a column of FROM.
const tagName = "tag"

// tagged returns fields that differ from each other and from all expressions. In SELECT a AS b, a +
// 1 AS c in a subquery, a grouping set can have b and lack c.
func (c *compiler) tagged(fields []field) []field {
	all := slices.Clone(fields)
	for i, f := range fields {
		t := c.typeOf(f.expr)
		t.null = true
		tag := compose(t, "?", f.expr)
		tag.name = tagName
		tag.number = slices.IndexFunc(fields, func(other field) bool { return other.expr == f.expr }) // USING has it twice
		all[i].expr = tag
	}
	return all
}

func isTag(e *expr) bool { return e.kind == made && e.name == tagName }

func untagged(e *expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if !isTag(e) {
			return nil
		}
		inner := *e.args[0]
		inner.place = e.place
		return &inner
	})
}

func isGrouping(e *expr) bool { return e.kind == aggregate && e.name == "grouping" }

// groupingSets turns the grouping sets and the calls of grouping in a query into an ordinary GROUP
// BY.
func (c *compiler) groupingSets(s *clauses) {
	grouping := s.tree.Grouping
	if grouping == nil {
		if !slices.ContainsFunc(collect(aggregate, slices.Concat(s.exprs(), s.having, s.distinctOn)...), isGrouping) {
			return
		}
		grouping = &sqltree.Grouping{Sets: [][]int{numbers(len(s.groupBy))}}
	}
	g := &groupingSets{compiler: c}
	for _, written := range grouping.Sets {
		set := mapped(written, func(i int) int { return g.addKey(s.groupBy[i]) })
		set = slices.Compact(slices.Sorted(slices.Values(set)))
		if !grouping.Distinct || !slices.ContainsFunc(g.sets, func(have []int) bool { return slices.Equal(have, set) }) {
			g.sets = append(g.sets, set)
		}
	}
	g.join(s)
	empty := g.where(func(set []int) bool { return len(set) == 0 })
	if c.Dialect == sqldialect.MySQL {
		g.checkRepeated(s.outs)
	}
	if len(empty) > 0 {
		s.totals = &totals{g.number, g.always(empty)}
	}
	s.groupBy = append([]*expr{g.number}, g.masked...)
	s.change(func(e *expr) *expr { return e.rewrite(g.mask) })
	if c.Dialect == sqldialect.MySQL && len(s.tree.OrderBy) == 0 { // it gives the rows by their keys, and each total after its groups
		for i := range g.keys {
			s.sortBy(ascending([]*expr{g.bits([]int{i}), g.masked[i]}))
		}
	}
}

// numbers returns 0 to n-1.
func numbers(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// addKey returns the index of a key. It adds the key if it is new.
func (g *groupingSets) addKey(e *expr) int {
	if i := slices.IndexFunc(g.keys, e.same); i >= 0 {
		return i
	}
	if e.constant() && !e.has(isTag) {
		refuse(e.place, "a constant in a grouping set can't be kept: select it in a subquery in FROM")
	}
	g.keys = append(g.keys, e)
	return len(g.keys) - 1
}

// where returns the numbers of the sets that meet a condition.
func (g *groupingSets) where(is func(set []int) bool) []int {
	return only(numbers(len(g.sets)), func(n int) bool { return is(g.sets[n]) })
}

// among returns the condition that a number is one of several.
func (c *compiler) among(number *expr, all []int) *expr {
	return compose(typ{kind: c.truth()}, "? IN ("+commas(mapped(all, strconv.Itoa))+")", number)
}

// join joins the input of a query with the numbers of the sets, and masks the keys.
func (g *groupingSets) join(s *clauses) {
	keys := mapped(g.keys, func(e *expr) *expr { return g.attach(s.block, untagged(e), false) })
	t := g.newUnion(s.place, mapped(g.sets, func([]int) *block { return &block{} })).step
	t.find = t.key
	_, it := over(t)
	s.items = append(s.items, it)
	g.number = it.col(t.key[0])
	for i, e := range keys {
		if sets := g.where(func(set []int) bool { return slices.Contains(set, i) }); len(sets) < len(g.sets) {
			nullable := g.typeOf(e)
			nullable.null = true
			e = compose(nullable, "CASE WHEN ? THEN ? END", g.among(g.number, sets), e)
		}
		g.masked = append(g.masked, e)
	}
}

// emptyRollup counts the rows of a rollup without input: 1 on MySQL 9.7, and 0 on 8.4 and MariaDB.
const emptyRollup = "(SELECT count(*) FROM (SELECT n FROM (SELECT 1 AS n) AS one WHERE n = 0 GROUP BY n WITH ROLLUP) AS totals)"

// always returns the condition that a set has a row without input. On MySQL the server decides. The
// fill stores its answer, so that after an upgrade no batch removes a row that was never added.
func (g *groupingSets) always(empty []int) *expr {
	if g.Dialect != sqldialect.MySQL {
		return g.among(g.number, empty)
	}
	sets := g.number.item
	u := unionStep{g.compiler, sets.table}
	count := u.column("empty_rows", func(set int) *expr {
		if slices.Contains(empty, set) {
			return compose(typ{kind: integer}, emptyRollup)
		}
		return integerOf(0)
	})
	return equal(sets.col(count), integerOf(1))
}

// mask replaces a key or a call of grouping. The arguments of aggregates see the rows as they are.
func (g *groupingSets) mask(e *expr) *expr {
	if i := slices.IndexFunc(g.keys, e.same); i >= 0 {
		return g.masked[i]
	}
	switch {
	case isGrouping(e):
		return g.grouping(e)
	case e.kind == aggregate, isTag(e):
		return untagged(e)
	}
	return nil
}

// groupingMax is the largest number of arguments of grouping.
const groupingMax = 31

// grouping returns the value of a call of that function.
func (g *groupingSets) grouping(call *expr) *expr {
	if len(call.args) > groupingMax {
		refuse(call.place, "grouping takes at most %d arguments: call it twice", groupingMax)
	}
	return g.bits(mapped(call.args, func(arg *expr) int {
		i := slices.IndexFunc(g.keys, arg.same)
		if i < 0 {
			refuse(arg.place, "the arguments of grouping must be in the GROUP BY of its own SELECT: add this one there")
		}
		return i
	}))
}

// bits returns a number with a bit for each of some keys, which is 1 if the set lacks that key.
func (g *groupingSets) bits(keys []int) *expr {
	var cases strings.Builder
	for n, set := range g.sets {
		bits := 0
		for _, key := range keys {
			bits *= 2
			if !slices.Contains(set, key) {
				bits++
			}
		}
		fmt.Fprintf(&cases, " WHEN %d THEN %d", n, bits)
	}
	return compose(typ{kind: integer}, "CASE ?"+cases.String()+" END", g.number)
}

// checkRepeated refuses outputs that compute an expression of WITH ROLLUP again. In a total,
// MariaDB gives them the value of some row instead of null.
func (g *groupingSets) checkRepeated(outs []*expr) {
	computed := only(g.keys, func(e *expr) bool { return !isTag(e) })
	for i, out := range outs {
		out.rewrite(func(e *expr) *expr {
			if e.kind == aggregate {
				return e
			}
			if slices.ContainsFunc(computed, e.same) && slices.IndexFunc(outs, e.same) != i {
				refuse(e.place, "WITH ROLLUP gives this repeated expression no certain value: compute it in a subquery in FROM, and group by that column")
			}
			return nil
		})
	}
}

// withTotals returns the block with the groups, and the translation of expressions for it. If there
// are totals, the groups are left-joined to the numbers of the sets, so that a total without input
// is an empty group. on has further conditions of that join.
func (c *compiler) withTotals(g *grouping, t *totals, on ...*expr) (*block, func(*expr) *expr) {
	if t == nil {
		return g.block, g.translate
	}
	b, sets := over(t.number.item.table)
	number := sets.col(t.number.column)
	stored := g.translate(t.number)
	it := g.items[0]
	it.on = append(on, equal(stored, number))
	c.addLeft(b, it)
	g.allowMissing()
	always := substitute(t.always, sets.col)
	b.where = []*expr{compose(typ{kind: c.truth()}, "? OR ?", notNull(stored), always)}
	return b, func(e *expr) *expr {
		return g.translate(e).rewrite(func(e *expr) *expr {
			if e.same(stored) {
				return number
			}
			return nil
		})
	}
}
