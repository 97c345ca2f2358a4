package materialize

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// readTable is a table that reports read. Its methods recognize the statements that may write it.
type readTable struct {
	dialect sqldialect.Dialect
	name    string   // in lower case
	columns []string // that the reports read
}

// writtenBy reports whether some SQL may write the table, in any schema. SQL that names the table and is
// not understood counts as a write.
func (t readTable) writtenBy(sql string) bool {
	if !strings.Contains(strings.ToLower(sql), t.name) {
		return false
	}
	// The server's version decides whether it runs or skips an executable comment.
	statements := sqllex.Scan(t.dialect, sql).Split(";")
	if t.dialect == sqldialect.MySQL {
		statements = append(statements, sqllex.Executed(t.dialect, sql).Split(";")...)
	}
	for _, statement := range statements {
		written, understood := t.writtenIn(statement)
		if written || !understood && slices.Contains(sqllex.Words(sql), t.name) {
			return true
		}
	}
	return false
}

// writtenIn looks at each verb of a statement, also in its WITH clause.
func (t readTable) writtenIn(statement sqllex.Tokens) (written, understood bool) {
	statement.Skip("(")
	understood = len(statement) == 0 || statement[0].Is("select", "values", "with", "explain", "insert", "replace", "merge", "update", "delete")
	for i, verb := range statement {
		understood = understood && !verb.Unterminated
		rest := statement[i+1:]
		isVerb := verb.Is("update", "delete") || verb.Is("insert", "replace", "merge") && !rest.At(0).Is("(", "from")
		inClause := statement.At(i-1).Is("for", "key", "do", "then", "as", ".") // a lock, an upsert, an action of MERGE, or a name
		if isVerb && !inClause && t.isTarget(verb, rest) {
			return true, true
		}
	}
	return false, understood
}

// modifiers may follow a verb in MySQL or SQLite. Some are valid names, too.
var modifiers = []string{"low_priority", "high_priority", "delayed", "quick", "ignore", "or", "rollback", "abort", "replace", "fail"}

// isTarget reports whether a verb writes the table. rest follows the verb.
func (t readTable) isTarget(verb sqllex.Token, rest sqllex.Tokens) bool {
	for rest.At(0).Is(modifiers...) && !isOneOf(rest[0], t.name) {
		rest = rest[1:]
	}
	if t.dialect == sqldialect.MySQL && (verb.Is("update") && t.updatedInJoin(rest) || verb.Is("delete") && t.deletedInJoin(rest)) {
		return true
	}
	rest.Skip("into", "from", "only", "(")
	_, target := rest.TakeName()
	return isOneOf(target, t.name)
}

// updatedInJoin is for MySQL's UPDATE a JOIN b SET …, which writes only the tables of the assigned columns.
func (t readTable) updatedInJoin(rest sqllex.Tokens) bool {
	tables, rest := rest.Cut("set")
	assignments, _ := rest.Cut("where", "order")
	names := t.namesIn(tables)
	return len(names) > 0 && slices.ContainsFunc(assignments.Split(","), func(assignment sqllex.Tokens) bool {
		qualifier, column := assignment.TakeName()
		if qualifier.Kind == sqllex.None {
			return column.Kind == sqllex.None || isOneOf(column, t.columns...)
		}
		return isOneOf(qualifier, names...)
	})
}

// deletedInJoin is for MySQL's DELETE a, b FROM … and DELETE FROM a, b USING ….
func (t readTable) deletedInJoin(rest sqllex.Tokens) bool {
	rest, _ = rest.Cut("where")
	rest.Skip("from")
	targets, tables := rest.Cut("from", "using")
	names := t.namesIn(tables)
	return slices.ContainsFunc(targets, func(target sqllex.Token) bool { return isOneOf(target, names...) })
}

// namesIn returns the name and the possible aliases that the table has in a join. Subqueries only read.
func (t readTable) namesIn(join sqllex.Tokens) (names []string) {
	for len(join) > 0 {
		next := join[0]
		join = join[1:]
		switch {
		case next.Is("select"):
			_, join = join.Cut(")")
		case isOneOf(next, t.name):
			if join.Take("partition", "(") {
				_, join = join.Cut(")")
			}
			join.Skip("as")
			_, alias := join.TakeName()
			names = append(names, t.name, alias.Content())
		}
	}
	return names
}

func isOneOf(token sqllex.Token, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(token.Content(), name) })
}
