// Package sqltree reads a SELECT with PostgreSQL's grammar, for any database.
//
// An expression keeps the text that the user has written between its operands. So it can be written again
// with other columns, and still means what it meant in its own database.
package sqltree

import "fmt"

// Error says what can't be read, and what to write instead.
type Error struct {
	At   int // offset in the SQL, in bytes
	Text string
}

func (e *Error) Error() string { return e.Text }

// Select is a query.
type Select struct {
	At    int
	With  []Named
	Lacks *Error // of the outermost query: syntax that the database itself does not have, or nil

	Doubts []Error // of the outermost query: syntax that only some servers of the dialect have

	// Union has the operands of a set operation, or the rows of VALUES. Then only Op, Distinct,
	// OrderBy and the limits are set.
	Union []*Select
	Op    SetOperation

	Distinct   bool
	DistinctOn []*Expr
	Columns    []Output
	From       *From // may be nil
	Where      *Expr
	GroupBy    []*Expr   // with grouping sets, the expressions of all sets
	Grouping   *Grouping // nil without grouping sets
	Having     *Expr
	OrderBy    []Sort
	Limit      int64 // -1: none
	Offset     int64
}

// SetOperation says how the rows of several queries are combined.
type SetOperation int

// The set operations.
const (
	Union SetOperation = iota
	Intersect
	Except
)

// String returns the keyword.
func (op SetOperation) String() string {
	return [...]string{Union: "UNION", Intersect: "INTERSECT", Except: "EXCEPT"}[op]
}

// Grouping has the grouping sets of a query. ROLLUP and CUBE are expanded.
type Grouping struct {
	Sets     [][]int // indexes in GroupBy
	Distinct bool    // equal sets count once
}

// Named is a query of a WITH clause.
type Named struct {
	Name    string
	Columns []string
	Query   *Select
}

// Output is an element of the select list.
type Output struct {
	Name string // after AS, or else what the database makes up; may be ""
	Expr *Expr
}

// Sort is an element of ORDER BY.
type Sort struct {
	Expr      *Expr
	Direction string // "", or what follows the expression, such as " DESC NULLS LAST"
}

// Join says how two sources are joined.
type Join int

// The joins.
const (
	Inner Join = iota + 1
	Left
	Right
	Full
)

// From is a source of rows: a table, a query, a function or a join.
type From struct {
	At      int
	Schema  string // of the table; usually ""
	Table   string
	Query   *Select
	Lateral bool // the query may read the sources before it; functions always may
	Alias   string
	Columns []string // new names of the first columns

	Functions  []*Expr  // one, or those of ROWS FROM
	Types      []string // of Columns, as they are written in AS x(a int, b text)
	Ordinality bool

	Join        Join
	Left, Right *From
	On          *Expr
	Using       []string
	Natural     bool
}

// Kind is the kind of an expression.
type Kind int

// The kinds, and what the Name of the expression is.
const (
	Other    Kind = iota // "row" for (a, b)
	Column               // the column
	Star                 // * or t.*
	Constant             // integer, decimal, float, string, boolean or null
	Operator             // such as +, like, in, and, not or is
	Function             // the function, in small letters
	Case
	Cast     // the type
	Subquery // exists, in or scalar
)

// Expr is an expression.
type Expr struct {
	At    int
	Kind  Kind
	Name  string
	Table string   // qualifies a column or a star
	Args  []*Expr  // in the order of the text
	Text  []string // what stands before, between and after Args; nil for a column, a subquery, or with Call
	Call  *Call    // of a function that is written as only an aggregate or a window function can be
	Query *Select
}

// Call has the clauses of an aggregate or a window function.
type Call struct {
	Distinct  bool
	Within    bool // Order is that of WITHIN GROUP
	Over      bool
	Filter    *Expr
	Partition []*Expr
	Order     []Sort // of the window, or else of the aggregate
	Frame     string // such as ROWS 2 PRECEDING
	Separator string // of MySQL's group_concat, such as " SEPARATOR '; '"
}

// refuse ends [Parse] with an error.
func refuse(at int, format string, args ...any) {
	panic(&Error{max(at, 0), fmt.Sprintf(format, args...)})
}
