package resolve

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// Environment has what the names in FROM can mean. A view hides a table of the same name, unless that is
// written with its schema.
type Environment struct {
	// Catalog may be nil. Then only the names of the tables are found.
	Catalog *capture.Catalog
	Views   []View   // those before the query
	Later   []string // the names of the other views, for messages
	Missing string   // the remedy for a table that the catalog lacks; may be ""

	Names []capture.BoundTable // what the names of the query are bound to; may be nil
}

// View is the result of an earlier query, under a name.
type View struct {
	Name   string
	Result *Result // nil if it could not be parsed
	Broken bool
}

// Result says what a query reads. If there are problems, it has what could be found.
type Result struct {
	Tables   []*Table // in the order of the text
	Objects  []Object // likewise
	Problems []Problem
	Bound    bool      // it comes from [Environment.Names]
	Renamed  []Problem // the bound names that the source no longer has

	// Values has what a node of the tree stands for: the column of a ColumnRef, the columns of a SelectStmt, and
	// those of a JoinExpr's USING.
	Values map[any][]*Value

	query   *Query
	outputs relation
	views   []*Result // those that it reads, also through others

	// The rest is for [Result.Rewrite].

	references []reference
	unnamed    []unnamed
	dependents []dependent
	rivals     []rival
	withs      map[string]int // the names that WITH defines, each with an offset

	reorderedStars []int // offsets of the * whose columns other databases have in another order
}

// Reads returns the key of a table and the columns that the query uses, also through other views. It returns nil
// if the query does not read the table.
func (r *Result) Reads(table capture.TableName) (numbers []int) {
	for _, query := range append(slices.Clip(r.views), r) {
		for _, t := range query.Tables {
			if t.Found != nil && t.Found.TableName == table {
				numbers = slices.AppendSeq(append(numbers, t.Found.Key...), maps.Keys(t.Used))
			}
		}
	}
	return numbers
}

// Table is a place where a query names a table of the source.
type Table struct {
	At      int // offset in the SQL
	Written capture.TableName
	Found   *capture.Table // nil if the catalog lacks it
	// Used has the numbers of the columns that are used, each with the offset of a use.
	Used map[int]int

	columns []visibleColumn
	alias   string   // "" if there is none
	renames []string // new names of the first columns
	ordered bool     // the order of its columns matters
	// ambiguous means that the table's name without its schema may mean something else in the query.
	ambiguous bool
}

// columnName returns the name that the query has for the visible column at an index.
func (t *Table) columnName(i int) string { return t.columns[i].name }

// reference is a place where a query names a column or a row.
type reference struct {
	at    int
	parts int    // the number of names, with a *
	table *Table // that the first names mean; may be nil
	row   bool   // it has only the table's name
}

// unnamed is an element of a select list without AS.
type unnamed struct {
	at    int
	name  string // that PostgreSQL gives to it
	plain bool   // it is only a name
}

// dependent is a column that a query reads without grouping by it, because it groups by its table's key.
type dependent struct {
	at int // of an element of GROUP BY
	origin
}

// rival is a name that a database which ignores case could take for another.
type rival struct {
	at          int
	name, other string
	origin      origin // of the other one, if it exists only if a mirror has that column
}

// Resolve finds the tables and columns that the query uses.
func (q *Query) Resolve(env Environment) *Result {
	r := &resolver{Environment: env, Result: &Result{Values: map[any][]*Value{}, query: q, withs: map[string]int{}}}
	r.outputs = r.selectStmt(q.tree, nil, nil)
	r.useAll(r.outputs, 0)
	slices.SortFunc(r.Tables, func(a, b *Table) int { return a.At - b.At })
	r.Problems = sorted(r.Problems)
	return r.Result
}

// Duplicates reports the columns of the result that have the name of an earlier one. A view can't have those.
func (r *Result) Duplicates() (problems []Problem) {
	seen := map[string]bool{}
	for _, f := range r.outputs.fields {
		if seen[f.name] {
			problems = append(problems, problemf(f.selectedAt,
				"the view has two columns with the name %q: list its columns, and give one of them another name with AS", f.name))
		}
		seen[f.name] = true
	}
	return problems
}

func sorted(problems []Problem) []Problem {
	slices.SortFunc(problems, func(a, b Problem) int { return cmp.Or(a.At-b.At, cmp.Compare(a.Text, b.Text)) })
	return slices.Compact(problems)
}

// resolver resolves one query.
type resolver struct {
	Environment
	*Result
}

func (r *resolver) refuse(at int, format string, args ...any) {
	r.Problems = append(r.Problems, problemf(at, format, args...))
}

// use notes that the result depends on a field. at is where; 0 means where the field was selected.
func (r *resolver) use(f field, at int) {
	if f.table == nil {
		return
	}
	number := f.column().Number
	if _, known := f.table.Used[number]; !known {
		f.table.Used[number] = cmp.Or(at, f.selectedAt)
	}
}

func (r *resolver) useAll(rel relation, at int) {
	for _, f := range rel.fields {
		r.use(f, at)
	}
}
