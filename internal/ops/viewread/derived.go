package viewread

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// derived returns the entry for a view that the database computes. before has the views that it may read,
// which the catalog has already.
func (c *catalog) derived(v plain.View, before []plain.View, schema string) *entry {
	d := c.store.Dialect
	e := &entry{name: v.Name, kind: Derived}
	var reads []string
	reads, e.outside = inputsOf(d, v.SQL, schema)
	for _, name := range reads {
		input := c.entries[name]
		if input == nil {
			e.outside = "reads " + name + ", which is not among the tables and views before it"
			continue
		}
		e.tables = append(e.tables, input.tables...)
		e.steps = append(e.steps, input.steps...)
		e.clock = e.clock || input.clock
		if input.outside != "" {
			e.outside = input.outside
		}
		if input.missing != "" {
			e.missing = "the view " + name + " that it reads has no rows yet"
		}
	}
	e.tables = slices.Compact(slices.Sorted(slices.Values(e.tables)))
	e.describe = func(ctx context.Context, s snapshot) (*keyset.Relation, error) {
		return describeQuery(ctx, s, plain.Bind(d, schema, v.Reads(before), v), plain.Split(d, v.SQL))
	}
	return e
}

// describeQuery describes the rows of a query that has some clauses.
func describeQuery(ctx context.Context, s snapshot, query string, clauses plain.Clauses) (*keyset.Relation, error) {
	from := func(limit string) string { return "(" + query + "\n" + limit + ") AS " + alias }
	r := &keyset.Relation{From: from(""), Computed: true}
	var err error
	if r.Fields, err = probeAll(ctx, s, r.From); err != nil {
		return nil, err
	}
	for _, item := range clauses.Order {
		sort := plain.ParseSort(item)
		k := keyset.Key{Field: sortedColumn(r.Fields, clauses.Outputs, sort.Expression), Descending: sort.Descending, Nulls: sort.Nulls}
		if k.Field < 0 || s.dialect == sqldialect.MySQL && r.Fields[k.Field].Type == keyset.JSON {
			r.Order, r.Presorted = nil, true
			break
		}
		r.Order = append(r.Order, k)
	}
	if r.Presorted && !clauses.Limited && s.dialect == sqldialect.MySQL { // or MariaDB ignores the order of a subquery
		r.From = from("LIMIT 9223372036854775807")
	}
	return r, nil
}

// sortedColumn returns the column that an expression of ORDER BY means, or -1 if that is not certain.
func sortedColumn(fields []keyset.Field, outputs []string, expression string) int {
	if n, err := strconv.Atoi(expression); err == nil && n >= 1 && n <= len(fields) {
		return n - 1
	}
	name := strings.Trim(expression, "`\"")
	if name == expression {
		name = strings.ToLower(name)
	}
	for _, same := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		if i := slices.IndexFunc(fields, func(f keyset.Field) bool { return same(f.Name, name) }); i >= 0 {
			return i
		}
	}
	if len(outputs) != len(fields) { // it has a star
		return -1
	}
	return slices.IndexFunc(outputs, func(output string) bool {
		return plain.WithoutName(output) == expression
	})
}
