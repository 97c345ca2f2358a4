// Package translate makes a SELECT for PostgreSQL give the same result on SQLite, MySQL and MariaDB, or says why
// it can't. One table has all that is known to agree or has a translation. The rest is a [Problem].
//
// The package derives PostgreSQL's types from that table and the source's catalog, and does no I/O. So a sink
// gets the same SQL from a manifest at each start, whether or not the source answers.
//
// What agrees keeps its text, because a materialized view with another text is filled again. For that reason,
// SQLite's decimals are rounded only if another expression depends on their last digits: that edit is deferred.
package translate

import (
	"fmt"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// Problem is a part of a SELECT that may have another result in the target.
type Problem struct {
	At      int    // offset in the SELECT
	Text    string // with a remedy
	Refused bool   // otherwise it is a warning
}

// Query is the translation of a SELECT.
type Query struct {
	Problems []Problem
	Edits    []func(resolve.Editor) // for [resolve.Result.Rewrite]

	explained bool // a problem says why values are unknown

	// MySQL may test a reader's condition before that of the view. A guard would then fail on rows that the view excludes.
	filtered   bool
	ifFiltered []Problem // a warning for each guard
}

// translator has the state of one call of [Queries].
type translator struct {
	dialect  sqldialect.Dialect
	database *capture.Database
	exprs    map[*ast.Node]value
	columns  map[*resolve.Value]value
	keys     map[string]int // numbers the expressions; equal ones have one number
	needed   map[int]bool   // the expressions whose deferred edits are made

	// These describe the query that is being read.
	*Query
	result     *resolve.Result
	current    *ast.SelectStmt // the innermost one
	aggregates bool            // that one has an aggregate
}

// Queries translates some SELECTs, of which each may read those before it. It changes nothing for PostgreSQL, and
// skips a result that is nil or has problems.
func Queries(d sqldialect.Dialect, database *capture.Database, results []*resolve.Result) []*Query {
	t := &translator{
		dialect: d, database: database,
		exprs: map[*ast.Node]value{}, columns: map[*resolve.Value]value{}, keys: map[string]int{}, needed: map[int]bool{},
	}
	return xslices.Map(results, func(r *resolve.Result) *Query {
		t.Query = new(Query)
		t.result = r
		if d != sqldialect.PostgreSQL && r != nil && len(r.Problems) == 0 {
			t.view(r.Tree())
		}
		return t.Query
	})
}

func (t *translator) view(tree *ast.SelectStmt) {
	for _, v := range t.query(tree) {
		if v.kind.counted() || v.kind == unrounded {
			t.refuse(v.node, "a result of the type "+v.String(), remedies[string(v.kind)])
		}
	}
	if t.filtered {
		t.Problems = append(t.Problems, t.ifFiltered...)
		for _, column := range t.result.Values[tree] {
			v := t.columns[column]
			v.filtered = true
			t.columns[column] = v
		}
	}
}

// refuse adds a problem, and returns a value of which nothing is known.
func (t *translator) refuse(n *ast.Node, subject, remedy string) value {
	if remedy == "" {
		remedy = "write it with what docs/sinks/types.md lists"
	}
	text := fmt.Sprintf("%s may have another result in %s: %s, or use PostgreSQL as the target", subject, t.dialect, remedy)
	t.Problems = xslices.AppendNew(t.Problems, Problem{At: sqltree.Offset(n), Text: text, Refused: true})
	t.explained = true
	return value{}
}

func (t *translator) warn(n *ast.Node, format string, args ...any) {
	t.Problems = xslices.AppendNew(t.Problems, Problem{At: sqltree.Offset(n), Text: fmt.Sprintf(format, args...)})
}

func (t *translator) mysql() bool { return t.dialect == sqldialect.MySQL }

func oneOf[T comparable](v T, all ...T) bool { return slices.Contains(all, v) }
