package verify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// way says how a variant differs from its SELECT. The zero value changes nothing.
type way struct {
	ties  string // the direction in which ties are broken
	round string // the format of what replaces a sum
}

// These formats keep the type of a sum, and the value of an exact one. A floating-point number loses
// its last 12 bits, so sums that differ only by rounding become tied. mirrored errs to the other side.
// It does not double the sum: MySQL 9 would double the hidden digits of an average, and round them otherwise.
const (
	rounded  = "(%[1]s + (abs(%[1]s) + 1) * 4096 - (abs(%[1]s) + 1) * 4096)"
	mirrored = "(%[1]s + (%[1]s - " + rounded + "))"
)

var ways = []way{{}, {ties: "ASC"}, {ties: "DESC"}, {"ASC", rounded}, {"DESC", rounded}, {"ASC", mirrored}}

// sums are the aggregates whose rounding depends on the order of their rows.
var sums = strings.Fields(`avg corr covar_pop covar_samp regr_intercept regr_r2 regr_slope std stddev stddev_pop
	stddev_samp sum total var_pop var_samp variance`)

// variant is a SELECT in which choices that were left to the database are made.
type variant struct {
	way
	dialect  sqldialect.Dialect
	query    *query
	open     bool // some choices could not be made
	unsorted bool // the server may have no way to sort one of the lists
}

func vary(d sqldialect.Dialect, sql string, tables scope, w way) *variant {
	v := &variant{way: w, dialect: d}
	v.query = v.vary(lex(d, sql), tables, false)
	return v
}

// vary reads a query, and makes its choices. first says that only its first row is used.
func (v *variant) vary(ts tokens, names scope, first bool) *query {
	q := parse(ts)
	names = v.with(q.with, names)
	for i, b := range q.blocks {
		r := v.block(b, names)
		if i == 0 {
			q.result = r
		}
		q.result.ordered = q.result.ordered || r.ordered
	}
	if b := q.single(); b != nil {
		q.order = v.expressions(q.order, b, names)
	}
	q.given = q.order
	if q.distinctOn() && v.ties != "" && !q.result.ordered {
		q.order = withTerms(q.order, q.single().head[3].inner)
	}
	if first || q.distinctOn() || len(q.limit) > 0 && !q.limit.has("ties") {
		q.order = v.sorted(q.order, q.ofResult())
	}
	q.result.ordered = q.result.ordered || len(q.given) > 0
	return q
}

// withTerms returns an ORDER BY that has all terms of DISTINCT ON, as it must before any others.
func withTerms(order, terms tokens) tokens {
	if len(order) == 0 {
		return terms
	}
	return slices.Concat(order, tokens{raw(", ")}, terms)
}

// subquery varies the query in a pair of parentheses.
func (v *variant) subquery(t *token, names scope, first bool) relation {
	q := v.vary(t.inner, names, first)
	t.inner = tokens{raw(q.String())}
	return q.result
}

func (v *variant) block(b *block, names scope) relation {
	switch {
	case b.head.is(0, "("):
		return v.subquery(b.head[0], names, false)
	case b.head.is(0, "values"):
		return valuesResult(b.head)
	}
	b.sources = v.from(b.clauses["from"], names)
	r := b.result()
	b.rows = b.ofRows()
	b.groups = b.ofGroups()
	if v.round != "" && v.dialect == sqldialect.PostgreSQL {
		b.nameSums()
	}
	for _, keyword := range []string{"", "where", "having", "window"} {
		b.clauses[keyword] = v.expressions(b.clauses[keyword], b, names)
	}
	return r
}

// nameSums writes the names that PostgreSQL gives to sums among the outputs, so that these keep them
// when they are replaced.
func (b *block) nameSums() {
	var named tokens
	for i, element := range b.clauses[""].list() {
		if i > 0 {
			named = append(named, raw(","))
		}
		named = append(named, element...)
		_, name := output(element)
		if end := callEnd(element, 0); name == "" && element.is(0, sums...) && (end == len(element) || element.is(end, ":")) {
			named = append(named, raw("AS "+element.word(0)))
		}
	}
	b.clauses[""] = named
}

// expressions varies the subqueries, aggregates and windows in some expressions of a block.
func (v *variant) expressions(ts tokens, b *block, names scope) tokens {
	for i, t := range ts {
		if t.inner.isQuery() { // as a value, SQLite takes the first of several rows
			v.subquery(t, names, v.dialect == sqldialect.SQLite && !ts.is(i-1, "exists", "in"))
		} else {
			t.inner = v.expressions(t.inner, b, names)
		}
	}
	var out tokens
	for i := 0; i < len(ts); {
		end := callEnd(ts, i)
		out = append(out, v.call(ts[i:end], b)...)
		i = end
	}
	return out
}

// callEnd returns the end of the call that begins at a token, or else the end of that token.
func callEnd(ts tokens, i int) int {
	if !ts.isName(i) || !ts.is(i+1, "(") {
		return i + 1
	}
	end := i + 2
	for _, keyword := range []string{"filter", "over"} {
		if ts.is(end, keyword) && end+1 < len(ts) {
			end += 2
		}
	}
	return end
}

// call varies an aggregate or a window function, and returns anything else as it is.
func (v *variant) call(ts tokens, b *block) tokens {
	switch {
	case len(ts) == 1:
		return ts
	case len(ts) > 2 && ts.is(len(ts)-2, "over"):
		v.window(ts.word(0), ts[len(ts)-1], b)
	case ts.is(0, lists...):
		v.aggregate(ts.word(0), ts[1], b)
	}
	if v.round == "" || !ts.is(0, sums...) {
		return ts
	}
	return tokens{raw(fmt.Sprintf(v.round, ts))}
}
