package deploy

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// These patterns define the names under which the deploy metadata stores own tables, so they must stay
// as they are: "order lines" is stored as order. For the real names, see sqlcatalog.Definitions.
var (
	createTable = regexp.MustCompile(`\bcreate\s+(?:unlogged\s+)?table\s+(?:if\s+not\s+exists\s+)?(?:\w+\.)?(\w+)([^;]*)`)
	insertInto  = regexp.MustCompile(`\binto\s+(?:\w+\.)?(\w+)`)
	sqlQuotes   = strings.NewReplacer(`"`, "", "`", "")
	// earlierComment is what earlier releases took for a comment in every dialect.
	earlierComment = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/`)
)

// createdBy returns the tables that some statements create, in lower case. Those that they leave empty are true.
func createdBy(d sqldialect.Dialect, statements []string) map[string]bool {
	all := map[string]bool{}
	for _, statement := range statements {
		noteCreated(all, codeOf(d, statement))
	}
	return all
}

// ownTables returns the names that the deploy metadata may have for the tables of some statements. An
// earlier release may have stored a word of a comment, and a program that lacks a stored table is refused.
func ownTables(d sqldialect.Dialect, statements []string) map[string]bool {
	all := createdBy(d, statements)
	maps.Copy(all, createdEarlier(statements))
	for name := range all {
		all[name] = true
	}
	return all
}

// createdEarlier returns what earlier releases take for the created tables.
func createdEarlier(statements []string) map[string]bool {
	all := map[string]bool{}
	for _, statement := range statements {
		noteCreated(all, earlierComment.ReplaceAllString(statement, " "))
	}
	return all
}

func noteCreated(empty map[string]bool, code string) {
	code = sqlQuotes.Replace(strings.ToLower(code))
	for _, m := range createTable.FindAllStringSubmatch(code, -1) {
		empty[m[1]] = !slices.Contains(sqllex.Words(m[2]), "select")
	}
	for _, m := range insertInto.FindAllStringSubmatch(code, -1) {
		if empty[m[1]] {
			empty[m[1]] = false
		}
	}
}

// codeOf returns SQL without its comments and the quotes of its names. Strings may be executed, so they
// are treated as SQL, too.
func codeOf(d sqldialect.Dialect, sql string) string {
	var code strings.Builder
	end := 0
	for _, t := range sqllex.Scan(d, sql) {
		if t.Start > end {
			code.WriteByte(' ')
		}
		end = t.End()
		if t.Kind == sqllex.String && !t.Unterminated {
			quote := t.Text[len(t.Text)-1:]
			code.WriteString(quote + codeOf(d, t.Content()) + quote)
		} else {
			code.WriteString(t.Content())
		}
	}
	return code.String()
}
