package verify

import (
	"fmt"
	"slices"
	"strings"
)

// breakers are sort terms after which only equal rows are tied.
type breakers struct {
	terms   []string
	partial bool // they may leave other ties
	ordered bool // the rows have an order before they are sorted
}

// ofRows returns the breakers for the rows that a block reads. A table has its key in its first
// columns, so they usually choose the same rows as a materialized view.
func (b *block) ofRows() breakers {
	all := breakers{ordered: b.ordered()}
	for _, s := range b.sources {
		all.partial = all.partial || s.partial
		for _, name := range s.columns {
			switch {
			case name == "":
			case s.alias == "":
				all.terms = append(all.terms, name)
			default:
				all.terms = append(all.terms, s.alias+"."+name)
			}
		}
	}
	return all
}

// ofGroups returns the breakers for the rows that a block has after GROUP BY.
func (b *block) ofGroups() breakers {
	keys := b.clauses["group by"]
	switch {
	case keys.has("rollup", "cube", "sets"):
		return breakers{partial: true}
	case len(keys) == 0 && aggregated(b.clauses[""]):
		return breakers{}
	case len(keys) == 0:
		return b.rows
	}
	var expressions []tokens
	var names []string
	for _, element := range b.clauses[""].list() {
		expression, name := output(element)
		expressions = append(expressions, expression)
		names = append(names, name)
	}
	all := breakers{ordered: b.ordered()}
	for _, key := range keys.list() {
		isColumn := key.isName(0) && slices.ContainsFunc(b.sources, func(s source) bool { return position(key, s.columns) >= 0 })
		if i := position(key, names); i >= 0 && !isColumn {
			key = expressions[i]
		}
		all.terms = append(all.terms, "("+key.String()+")")
	}
	return all
}

// ofResult returns the breakers for the ORDER BY of a query.
func (q *query) ofResult() breakers {
	b := q.single()
	if q.distinctOn() || b != nil && !b.head.has("distinct") && (!b.groups.partial || q.result.partial) {
		return b.groups
	}
	all := breakers{partial: q.result.partial, ordered: q.result.ordered}
	for i := range q.result.columns {
		all.terms = append(all.terms, fmt.Sprint(i+1))
	}
	return all
}

// aggregated reports whether expressions have an aggregate of their own query.
func aggregated(ts tokens) bool {
	for i, t := range ts {
		isAggregate := ts.is(i, "count", "min", "max") || ts.is(i, sums...) || ts.is(i, lists...)
		if isAggregate && ts.is(i+1, "(") && !ts.is(callEnd(ts, i)-2, "over") || !t.inner.isQuery() && aggregated(t.inner) {
			return true
		}
	}
	return false
}

// sorted returns the terms of an ORDER BY, with breakers after them.
func (v *variant) sorted(order tokens, by breakers) tokens {
	// Without ORDER BY, people rely on the order of a sorted subquery. No other order is forgiven.
	inherited := len(order) == 0 && by.ordered
	v.open = v.open || by.partial || inherited
	if v.ties == "" || inherited || len(by.terms) == 0 {
		return order
	}
	text := strings.Join(by.terms, " "+v.ties+", ") + " " + v.ties
	if len(order) > 0 {
		text = ", " + text
	}
	return append(slices.Clip(order), raw(text))
}

// sortedWithin adds breakers to the ORDER BY in the parentheses of an aggregate or of a window. It ends
// before one of some words.
func (v *variant) sortedWithin(ts tokens, by breakers, ends ...string) tokens {
	end := ts.index(ends...)
	begin := ts[:end].index("order")
	order := v.sorted(ts[min(begin+2, end):end], by)
	if len(order) == 0 {
		return ts
	}
	return slices.Concat(ts[:begin], tokens{raw("ORDER BY ")}, order, tokens{raw("")}, ts[end:])
}

// lists are the aggregates whose result depends on the order of their rows.
var lists = strings.Fields(`array_agg group_concat string_agg json_agg jsonb_agg json_arrayagg json_group_array
	json_object_agg jsonb_object_agg json_objectagg json_group_object`)

// aggregate breaks the ties among the rows of one of the lists.
func (v *variant) aggregate(function string, arguments *token, b *block) {
	ts := arguments.inner
	by := b.rows
	if ts.is(0, "distinct") { // it can be sorted only by its argument
		by = breakers{terms: []string{ts[1:ts.index(",", "order", "separator")].String()}}
	}
	if !slices.Contains([]string{"json_arrayagg", "json_objectagg"}, function) || ts.has("order", "distinct") {
		arguments.inner = v.sortedWithin(ts, by, "separator", "limit")
		return
	}

	// MySQL has no ORDER BY for these two, and MariaDB only for the first.
	v.unsorted = true
	if function == "json_arrayagg" && !by.ordered {
		arguments.inner = append(ts, raw("/*M!"+v.sortedWithin(nil, breakers{terms: by.terms}).String()+" */"))
	}
}

// window breaks the ties among the rows of a window, if its function can tell them apart.
func (v *variant) window(function string, over *token, b *block) {
	ts := b.definition(over)
	peers := !ts.has("rows") || ts.has("exclude") // its frame depends on which rows are tied
	switch {
	case slices.Contains([]string{"rank", "dense_rank", "percent_rank", "cume_dist"}, function):
	case slices.Contains([]string{"row_number", "ntile", "lag", "lead"}, function), !peers,
		function == "first_value" && !ts.has("range", "groups", "exclude"):
		*over = token{before: " ", text: "(", inner: v.sortedWithin(ts, b.groups, "rows", "range", "groups")}
	case strings.HasSuffix(function, "_value"), slices.Contains(lists, function), ts.has("rows"):
		v.open = true
	}
}

// definition returns what follows OVER, with the definitions of named windows instead of their names.
func (b *block) definition(over *token) tokens {
	ts := over.inner
	if over.text != "(" {
		ts = tokens{over}
	}
	for _, named := range slices.Backward(b.clauses["window"].list()) {
		if len(ts) > 0 && folded(named[0].text) == folded(ts[0].text) {
			ts = slices.Concat(named[len(named)-1].inner, ts[1:])
		}
	}
	return ts
}
