package viewread

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

// materialized returns the entry for a view whose SELECT reads a step.
func (c *catalog) materialized(name string, query ivm.Selection) *entry {
	step := query.Step
	e := &entry{name: name, kind: Materialized, tables: []string{step}, steps: []string{step}}
	if c.plan.Step(step) == nil {
		e.missing = "it is being filled"
	} else {
		e.clock = c.plan.ClockOf(name) != ""
	}
	key := c.keyOf(step)
	e.describe = func(ctx context.Context, s snapshot) (*keyset.Relation, error) {
		return describeStep(ctx, s, query, key)
	}
	return e
}

// keyOf returns the columns that tell the rows of a step apart, or nil if the plan does not say.
func (c *catalog) keyOf(step string) []ivm.Output {
	if c.plan == nil {
		return nil
	}
	for _, v := range c.plan.Views {
		if _, key := v.ParseChanges(c.store.Dialect, step); key != nil {
			return key
		}
	}
	return nil
}

func describeStep(ctx context.Context, s snapshot, query ivm.Selection, key []ivm.Output) (*keyset.Relation, error) {
	r := &keyset.Relation{From: s.dialect.Quote(query.Step) + " AS " + alias}
	var list, expressions []string
	for _, output := range query.Outputs {
		list = append(list, output.SQL)
		expressions = append(expressions, output.Expression)
	}
	for _, sort := range query.Order {
		k := keyset.Key{Field: slices.Index(expressions, sort.Expression), Descending: sort.Descending, Nulls: sort.Nulls}
		if k.Field < 0 {
			k.Field = len(expressions)
			list = append(list, sort.Expression)
			expressions = append(expressions, sort.Expression)
		}
		r.Order = append(r.Order, k)
	}
	var err error
	if r.Fields, err = keyset.Probe(ctx, s.tx, s.dialect, strings.Join(list, ", "), r.From); err != nil {
		return nil, err
	}
	for i := range r.Fields {
		r.Fields[i].SQL = expressions[i]
		if i >= len(query.Outputs) {
			r.Fields[i].Name = ""
		}
	}
	// A key that the view does not show is not used, because a cursor would give its values away.
	var shown []int
	for _, column := range key {
		i := slices.Index(expressions[:len(query.Outputs)], column.Expression)
		if i < 0 {
			break
		}
		shown = append(shown, i)
	}
	if len(shown) == len(key) {
		r.Unique = shown
	} else {
		r.Indexes = append(r.Indexes, shown)
	}
	return r, addTable(ctx, s, r, query.Step, "")
}
