package sqltree

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

var (
	comparisons = strings.Fields("= <> != < <= > >=")
	// looser are the operators that bind more tightly than a comparison in PostgreSQL's grammar, but
	// not in the database.
	looser = [3][]string{sqldialect.SQLite: {"==", "between", "in", "like"}, sqldialect.MySQL: {"<=>"}}
)

// checkPrecedence looks at a comparison such as a = b IN (1, 2), which SQLite reads as (a = b) IN
// (1, 2). Its text is still right. So it only loses its name, and with that its two sides.
func (r *reader) checkPrecedence(e *Expr) {
	if e.Kind != Operator || !slices.Contains(comparisons, e.Name) || len(e.Args) != 2 || strings.Contains(e.Text[1], "(") {
		return
	}
	right := e.Args[1]
	if right.Kind == Operator && right.Name == "not" && right.At == right.Args[0].At { // NOT IN
		right = right.Args[0]
	}
	if right.Kind != Operator && right.Kind != Subquery || !slices.Contains(looser[r.dialect], right.Name) {
		return
	}
	if right.Kind == Subquery {
		r.lack(e.At, "SQLite reads a %[1]s b IN (…) as (a %[1]s b) IN (…): write the parentheses that you mean", e.Name)
	}
	e.Name = "is"
}
