package ivm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// A function that returns rows depends on one row of its input, so differences work for it. Its
// rows are stored, with the key of that row and their ordinal number, and then joined like a table.

// ordinal is the name of the column that numbers the rows of a call.
const ordinal = "waltz_ordinal"

// result is a column that a function returns. Its name is "" if the function has only an unnamed
// one.
type result struct {
	name string
	typ  typ
}

var (
	anyValue = typ{null: true}
	jsonb    = typ{kind: blob, null: true}
	longText = typ{kind: text, null: true, long: true}

	jsonMembers = []result{
		{"key", anyValue},
		{"value", anyValue},
		{"type", typ{kind: text}},
		{"atom", anyValue},
		{"id", typ{kind: integer}},
		{"parent", typ{kind: integer, null: true}},
		{"fullkey", longText},
		{"path", longText},
	}

	// rowFunctions has the functions that return rows and depend only on their arguments. Where it has
	// no columns, they depend on the call.
	rowFunctions = [3]map[string][]result{
		sqldialect.SQLite: {"json_each": jsonMembers, "json_tree": jsonMembers},
		sqldialect.MySQL:  {"json_table": nil},
		sqldialect.PostgreSQL: {
			"generate_series":           nil,
			"generate_subscripts":       {{"", typ{kind: integer}}},
			"jsonb_array_elements":      {{"value", jsonb}},
			"jsonb_array_elements_text": {{"value", longText}},
			"jsonb_each":                {{"key", longText}, {"value", jsonb}},
			"jsonb_each_text":           {{"key", longText}, {"value", longText}},
			"jsonb_object_keys":         {{"", longText}},
			"jsonb_path_query":          {{"", jsonb}},
			"jsonb_to_record":           nil,
			"jsonb_to_recordset":        nil,
			"regexp_matches":            {{"", anyValue}},
			"regexp_split_to_table":     {{"", longText}},
			"string_to_table":           {{"", longText}},
			"unnest":                    nil,
		},
	}
)

func (c *compiler) returnsRows(name string) bool {
	_, known := rowFunctions[c.Dialect][name]
	return known
}

// rowFunction plans the functions of an element of FROM.
func (c *compiler) rowFunction(f *sqltree.From, env *environment) *query {
	at := place{env.view, f.At}
	calls := mapped(f.Functions, func(e *sqltree.Expr) *expr {
		if e.Kind != sqltree.Function || !c.returnsRows(e.Name) {
			c.refuseRowFunction(at)
		}
		return c.scalar(e, &scope{environment: env}, "FROM")
	})
	if c.Dialect == sqldialect.SQLite && (len(calls) > 1 || f.Ordinality || f.Columns != nil) {
		refuse(at, "SQLite has no ROWS FROM, WITH ORDINALITY or list of columns: read the columns key and value")
	}
	var results []result
	for _, call := range calls {
		own := c.resultsOf(call, f.Types)
		for _, r := range own {
			if len(calls) == 1 && len(own) == 1 {
				r.name = cmp.Or(r.name, f.Alias)
			}
			results = append(results, result{cmp.Or(r.name, call.name), r.typ})
		}
	}
	var q *query
	if first := calls[0]; len(calls) == 1 && first.name == "generate_series" && !f.Ordinality && every(first.args, (*expr).constant) {
		q = c.series(at, first, results[0].typ)
	} else {
		q = c.expanded(at, calls, results, f)
	}
	q.names = mapped(results, func(r result) string { return r.name })
	if f.Ordinality {
		q.names = append(q.names, "ordinality")
	}
	q.outs = q.outs[:len(q.names)]
	q.outs[0].whole = len(q.names) == 1 && f.Types == nil
	return q
}

func (c *compiler) refuseRowFunction(at place) {
	refuse(at, "this function can't be kept in FROM: use one of these, or let "+sqltree.EachRule+" make a table of the elements: %s",
		commas(slices.Sorted(maps.Keys(rowFunctions[c.Dialect]))))
}

// resultsOf returns the columns of a call. types are those of a list of columns after it.
func (c *compiler) resultsOf(call *expr, types []string) []result {
	record := strings.HasPrefix(call.name, "jsonb_to_record") || call.name == "json_table"
	switch {
	case len(call.args) == 0:
		refuse(call.place, "%s needs an argument", call.name)
	case record && types == nil:
		refuse(call.place, "%s needs a list of its columns: write it in FROM, with AS x (a int, b text)", call.name)
	case record:
		return mapped(types, func(name string) result { return result{typ: c.namedType(call.place, name)} })
	case types != nil:
		refuse(call.place, "the columns of %s have their types already: remove them from the list", call.name)
	case call.name == "generate_series":
		return []result{{typ: common(mapped(call.args[:min(2, len(call.args))], c.typeOf))}}
	case call.name == "unnest":
		return mapped(call.args, func(array *expr) result { return result{typ: c.elementType(array)} })
	}
	return rowFunctions[c.Dialect][call.name]
}

// namedType returns the type that is written in a list of columns.
func (c *compiler) namedType(at place, name string) typ {
	tree, err := sqltree.Parse(c.Dialect, "SELECT CAST(NULL AS "+name+")")
	if err != nil {
		refuse(at, "the type %s can't be kept: write another one", name)
	}
	written := tree.Columns[0].Expr
	written.At = at.at
	cast := c.bind(written, &scope{environment: &environment{view: at.view}})
	cast.args = []*expr{compose(anyValue, "NULL")}
	return c.typeOf(cast)
}

// elementType returns the type of the elements of an array, where the array's expression shows it.
func (c *compiler) elementType(array *expr) typ {
	switch {
	case array.name == "string_to_array", array.name == "regexp_split_to_array":
		return longText
	case array.kind == sqltree.Cast && strings.HasSuffix(array.name, "[]"):
		element := *array
		element.name = strings.TrimSuffix(array.name, "[]")
		element.args = []*expr{compose(anyValue, "NULL")}
		return c.typeOf(&element)
	case array.kind == sqltree.Other && strings.HasPrefix(bare(array.text[0]), "array[") && len(array.args) > 0:
		return common(append(mapped(array.args, c.typeOf), typ{kind: none, null: true}))
	}
	return anyValue
}

// series plans generate_series with constants. Its values are their own key.
func (c *compiler) series(at place, call *expr, t typ) *query {
	from := &table{place: at, form: series, name: (&expr{text: call.text, args: call.args}).sql(nil)}
	from.key = []*column{from.newColumn("", nil, column{typ: t})}
	c.setTraits(c.traitsIn([]*expr{call}), from.key...)
	b, it := over(from)
	return c.stored(&query{place: at, block: b, outs: it.cols(from.key)})
}

// expanded plans the rows of some calls, side by side. Except on SQLite, the last output is their
// ordinal number. f has the list of columns, if there is one.
func (c *compiler) expanded(at place, calls []*expr, results []result, f *sqltree.From) *query {
	input := &block{}
	call := c.attach(input, c.callInFrom(calls, f), false)
	pairs, inside := c.joinOuter(input, []*expr{call})
	call = inside(call)
	keys := inners(pairs)
	if len(input.items) != 1 {
		var it *item
		input, it = over(c.store(at, input))
		call = c.lift(it, call)
		keys = mapped(keys, func(e *expr) *expr { return c.lift(it, e) })
	}
	t := &table{place: at, form: series, label: calls[0].name}
	for i, r := range results {
		if c.Dialect == sqldialect.MySQL { // the call names them
			r.name = f.Columns[i]
		}
		r.typ.null = r.typ.null || len(calls) > 1 // the shorter ones are filled up
		t.newColumn(r.name, nil, column{typ: r.typ})
	}
	c.setTraits(c.traitsIn(calls), t.columns...)
	if c.Dialect == sqldialect.SQLite {
		t.key = only(t.columns, func(c *column) bool { return c.name == "id" })
	} else {
		t.key = []*column{t.newColumn(ordinal, nil, column{typ: typ{kind: integer}})}
	}
	it := &item{place: at, table: t, on: []*expr{call}}
	input.items = append(input.items, it)
	q := c.stored(&query{place: at, block: input, outs: slices.Concat(keys, it.cols(t.columns))})
	q.where = c.matching(q.outs, pairs)
	q.outs = q.outs[len(pairs):]
	return q
}

// callInFrom returns what stands in FROM for some calls.
func (c *compiler) callInFrom(calls []*expr, f *sqltree.From) *expr {
	calls = mapped(calls, func(e *expr) *expr {
		call := *e
		call.kind = sqltree.Function
		call.braced = false
		return &call
	})
	switch call := calls[0]; c.Dialect {
	case sqldialect.SQLite:
		return call
	case sqldialect.MySQL:
		open := strings.TrimSuffix(strings.TrimRight(strings.TrimSuffix(call.text[1], ")"), " "), ")")
		call.text = []string{call.text[0], open + ", " + ordinal + " FOR ORDINALITY))"}
		return call
	}
	columns := make([]string, len(f.Types))
	for i, name := range f.Types {
		columns[i] = `"` + strings.ReplaceAll(f.Columns[i], `"`, `""`) + `" ` + name
	}
	end := ") WITH ORDINALITY"
	if len(columns) > 0 {
		end = " AS (" + commas(columns) + ")" + end
	}
	text := slices.Concat([]string{"LATERAL ROWS FROM ("}, slices.Repeat([]string{", "}, len(calls)-1), []string{end})
	return &expr{place: calls[0].place, kind: made, text: text, args: calls}
}

// expand joins the functions that return rows in the select list, as if they stood at the end of
// FROM.
func (c *compiler) expand(s *clauses) {
	calls := collect(rowCall, slices.Concat(s.outs, s.groupBy)...)
	if len(calls) == 0 {
		return
	}
	o := &correlation{block: s.block}
	var results []result
	open := mapped(calls, func(call *expr) *expr {
		own := c.resultsOf(call, nil)
		if len(own) > 1 || !s.expandsFirst(call) {
			call.refuseRowCall()
		}
		results = append(results, result{call.name, own[0].typ})
		return c.attach(s.block, call, false).rewrite(func(e *expr) *expr {
			if e.kind == sqltree.Column || e.kind == parameter {
				return c.parameter(o, e)
			}
			return nil
		})
	})
	q := c.expanded(calls[0].place, open, results, &sqltree.From{})
	o.adopt(q)
	s.items = append(s.items, q.items...)
	s.where = append(s.where, q.where...)
	s.changeAll(func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if e.call != nil { // it takes no sets
				return e
			}
			if i := slices.IndexFunc(calls, e.same); i >= 0 {
				value := *q.outs[i]
				value.place = e.place
				return &value
			}
			return nil
		})
	})
}

// expandsFirst reports whether PostgreSQL evaluates a call right after WHERE, or as if it did.
func (s *clauses) expandsFirst(call *expr) bool {
	if slices.ContainsFunc(collect(rowCall, s.groupBy...), call.same) {
		return true
	}
	return !s.aggregated() && len(s.distinctOn) == 0 && len(collect(window, s.exprs()...)) == 0
}

// refuseRowCall refuses a function that returns rows where it can't be moved into FROM.
func (e *expr) refuseRowCall() {
	refuse(e.place, "%s returns rows, which can't be kept here: write it in FROM", e.name)
}

// expands reports whether an item is a function that returns rows. Its on has only the call, which
// reads the item before it.
func (it *item) expands() bool { return it.table.form == series && len(it.on) > 0 }

// expansion returns the join with a function that returns rows. name gives the text of a column.
func (w *writer) expansion(it *item, alias string, name func(*expr) string) string {
	if w.Dialect == sqldialect.PostgreSQL {
		alias += " (" + commas(w.cols("", it.table.columns)) + ")"
	}
	return fmt.Sprintf(" CROSS JOIN %s AS %s", it.on[0].sql(name), alias)
}
