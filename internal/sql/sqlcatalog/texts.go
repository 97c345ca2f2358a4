package sqlcatalog

import (
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

const (
	plainString   = `'[^']*'`
	escapedString = `'(?:[^'\\]|\\.|'')*'`
	dollarTag     = `\$(?:[\pL_][\pL\pN_]*)?\$`
)

// textOrName finds the next comment or string, or the start of one. Its first group is a name, in
// which neither begins. So is the start of DO, whose body is executed at once.
var textOrName = [...]*regexp.Regexp{
	sqldialect.SQLite: regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|` + plainString + `|(` + identifier + `)`),
	sqldialect.PostgreSQL: regexp.MustCompile(`(?is)--[^\n]*|/\*|e` + escapedString + `|` + plainString + `|` + dollarTag +
		`|("[^"]*"|do\s+(?:language\s+\w+\s+)?` + dollarTag + `|[\pL\pN_][\pL\pN_$]*)`),
	sqldialect.MySQL: regexp.MustCompile(`(?s)(?:--|#)[^\n]*|/\*.*?\*/|` + escapedString + `|"(?:[^"\\]|\\.)*"|(` + "`[^`]*`" + `)`),
}

var startOfBlock = regexp.MustCompile(`(?is)^do\s.*?(` + dollarTag + `)$`)

// withoutTexts returns a statement with a space for each comment and string. A table that is only
// mentioned there may belong to somebody else.
func withoutTexts(d sqldialect.Dialect, statement string) string {
	var code strings.Builder
	block := "" // the tag that ends the body of a DO
	for {
		at := textOrName[d].FindStringSubmatchIndex(statement)
		if at == nil {
			return code.String() + statement
		}
		code.WriteString(statement[:at[0]])
		found := statement[at[0]:at[1]]
		statement = statement[at[1]:]
		switch {
		case block != "" && strings.HasSuffix(found, block): // also in END$$
			block = ""
		case at[2] >= 0:
			code.WriteString(found)
			if m := startOfBlock.FindStringSubmatch(found); m != nil {
				block = m[1]
			}
			continue
		case found == "/*":
			statement = afterComment(statement)
		case found[0] == '$':
			_, statement, _ = strings.Cut(statement, found)
		}
		code.WriteByte(' ')
	}
}

// afterComment returns what follows an open comment of PostgreSQL, which may contain others.
func afterComment(rest string) string {
	for depth := 1; depth > 0 && rest != ""; {
		switch {
		case strings.HasPrefix(rest, "/*"):
			depth++
			rest = rest[2:]
		case strings.HasPrefix(rest, "*/"):
			depth--
			rest = rest[2:]
		default:
			rest = rest[1:]
		}
	}
	return rest
}
