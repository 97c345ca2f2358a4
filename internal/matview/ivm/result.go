package ivm

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// This file writes the queries over the last step of a view, and parses them. Readers without the
// view's source need the parsers: a stored plan and the database's catalog have only the SQL.

// ResultAlias is the name of the last step in the queries of a [View].
const ResultAlias = "t1"

// view returns a view whose query reads one step.
func (w *writer) view(name string, q *query) *View {
	it := q.items[0]
	stored := w.aliases(q.block)
	v := &View{Name: name, Columns: q.names, Keys: len(it.table.key)}
	outs := make([]string, len(q.outs))
	for i, e := range q.outs {
		quote := w.quote("")[:1]
		outs[i] = e.sql(stored) + " AS " + w.quote(strings.ReplaceAll(q.names[i], quote, quote+quote))
	}
	v.outputs = commas(outs)
	v.order = orderBy(q.order, stored)
	v.Select = v.SelectFrom(w.quote(it.table.name) + " AS " + ResultAlias)
	for _, after := range []bool{false, true} {
		if !it.table.constant() {
			x := w.term(&part{block: q.block}, it, after, false, nil)
			v.Changes = append(v.Changes, Feed{it.table.name, after, SQL("SELECT " + commas(outs, w.cols(ResultAlias, it.table.key)) + x.from())})
		}
	}
	return v
}

// SelectFrom returns v.Select with another FROM clause, which must give the last step the name [ResultAlias].
func (v *View) SelectFrom(from string) string {
	return "SELECT " + v.outputs + " FROM " + from + v.order
}

// Selection has the parts of a view's SELECT. Its expressions are canonical: a column alone is
// quoted and follows [ResultAlias], and any other expression is in parentheses.
type Selection struct {
	Step    string // the last step of the view
	Outputs []Output
	Order   []plain.Sort
}

// Output is a column of a view.
type Output struct {
	SQL        string // for a select list, with the column's name
	Expression string
}

// These patterns also fit what PostgreSQL, MariaDB and MySQL make of a SELECT in their catalogs.
var (
	lastStep    = regexp.MustCompile(`(?i)(\w+_[0-9a-f]{12})["\x60]?\s+(?:AS\s+)?["\x60]?t1\b`)
	stepColumn  = regexp.MustCompile(`^(?:["\x60]?t1["\x60]?\.)?(?:"([^"]+)"|\x60([^\x60]+)\x60|([a-z_]\w*))$`)
	schemaAlias = regexp.MustCompile(`\x60[^\x60]+\x60\.(\x60t1\x60\.)`)
)

// ParseSelect is the inverse of [View.SelectFrom]. The result is zero if the query reads no step
// with the prefix of a [Catalog].
func ParseSelect(d sqldialect.Dialect, prefix, query string) Selection {
	clauses := plain.Split(d, query)
	found := lastStep.FindStringSubmatch(clauses.From)
	if found == nil || !strings.HasPrefix(found[1], prefix) {
		return Selection{}
	}
	s := Selection{Step: found[1], Outputs: parseOutputs(d, clauses.Outputs)}
	for _, item := range clauses.Order {
		sort := plain.ParseSort(item)
		sort.Expression = canonicalSQL(d, sort.Expression)
		s.Order = append(s.Order, sort)
	}
	return s
}

// ParseChanges returns the columns of a stored view, and the key of its last step. Both are nil if
// v is nil or does not read that step.
func (v *View) ParseChanges(d sqldialect.Dialect, step string) (columns, key []Output) {
	if v == nil || len(v.Changes) == 0 || v.Changes[0].On != step {
		return nil, nil
	}
	list := parseOutputs(d, plain.Split(d, v.Changes[0].SQL.String()).Outputs)
	if len(list) != len(v.Columns)+v.Keys {
		return nil, nil
	}
	return list[:len(v.Columns)], list[len(v.Columns):]
}

func parseOutputs(d sqldialect.Dialect, list []string) []Output {
	return mapped(list, func(sql string) Output {
		return Output{schemaAlias.ReplaceAllString(sql, "$1"), canonicalSQL(d, plain.WithoutName(sql))}
	})
}

func canonicalSQL(d sqldialect.Dialect, expression string) string {
	expression = schemaAlias.ReplaceAllString(expression, "$1")
	found := stepColumn.FindStringSubmatch(expression)
	if found == nil || slices.Contains([]string{"null", "true", "false"}, found[3]) {
		return "(" + expression + ")"
	}
	return ResultAlias + "." + d.Quote(found[1]+found[2]+found[3])
}
