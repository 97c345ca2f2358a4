package plain

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Guarded returns a SELECT that fails whenever a guard does, even if it finds no rows. The SELECT must be one
// that Waltz has written. The guard is an aggregate query whose only value is otherwise null.
// On SQLite, its column must have the name waltz_guard.
func Guarded(d sqldialect.Dialect, query, guard, alias string) string {
	tokens := sqllex.Scan(d, query)
	from := clauseStart(tokens, []string{"distinct"}, "from")
	end := tokens[tokens.Index("group", "order")-1].End()
	head := query[:tokens[from].End()]
	tables := query[len(head):end]
	keyword := "WHERE"
	if tokens.Index("where") < len(tokens) {
		keyword = "AND"
	}
	if d == sqldialect.PostgreSQL {
		return fmt.Sprintf("%s %s (%s) IS NULL%s", query[:end], keyword, guard, query[end:])
	}
	// The other databases evaluate a condition only for rows that they find. So the guard comes first in a join.
	if tokens.At(1).Is("*") {
		head = "SELECT" + tables + ".* FROM"
	}
	join := "CROSS JOIN"
	if d == sqldialect.MySQL {
		join = "STRAIGHT_JOIN"
		guard = "SELECT (" + guard + ") AS waltz_guard" // MariaDB takes that for a constant, so ORDER BY can use an index
	}
	return fmt.Sprintf("%s (%s) AS %s %s%s %s %[3]s.waltz_guard IS NULL%[7]s", head, guard, alias, join, tables, keyword, query[end:])
}

// Pinned makes PostgreSQL evaluate the guards in a WHERE before it looks for rows. The SELECT must be one that
// Waltz has written, over one table.
//
// From version 16 on, the planner moves such a WHERE into the ON of a reader's outer join, where only matching rows
// evaluate it. It moves nothing out of a semijoin. The one added here is always true, and does not appear in the plan.
func Pinned(query string) string {
	tokens := sqllex.Scan(sqldialect.PostgreSQL, query)
	where := tokens.Index("where")
	if where == len(tokens) {
		return query
	}
	table := tokens[where-1].Text
	at := tokens[where].End()
	return fmt.Sprintf("%s EXISTS (SELECT WHERE true OR %s IS NULL) AND%s", query[:at], table, query[at:])
}
