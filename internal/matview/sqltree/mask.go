package sqltree

import (
	"regexp"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

const (
	// keywordCalls are ordinary functions elsewhere, and have a syntax of their own in PostgreSQL.
	keywordCalls = `\b(?:current_date|current_time|current_timestamp|localtime|localtimestamp|isnull|json|json_array|json_arrayagg|json_object|json_value|time|timestamp)\(`
	// separator ends the arguments of group_concat in MySQL.
	separator = `\bseparator\b\s*(?:(?:'(?:[^'\\]|\\.)*')+|(?:"(?:[^"\\]|\\.)*")+|0x[0-9a-f]+)`
	// units end an INTERVAL in MySQL.
	units = `\b(?:(?:year|day|hour|minute|second)_\w+|year|quarter|month|week|day|hour|minute|second|microsecond)\b\(?`
)

// foreign matches texts, quoted names and comments, and what PostgreSQL spells otherwise.
var (
	foreign = [3]*regexp.Regexp{
		sqldialect.SQLite: regexp.MustCompile(`(?is)'[^']*'|"[^"]*"|` + "`[^`]*`" + `|--[^\n]*|/\*.*?\*/|` + keywordCalls),
		sqldialect.MySQL: regexp.MustCompile(`(?is)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|` + "`[^`]*`" + `|(?:--\s|#)[^\n]*|/\*.*?\*/|--|\|\||&&|@|` +
			separator + `|\bwith\s+rollup\b|\b(?:div|mod|regexp|rlike|interval)\s|` + units + `|` + keywordCalls),
	}
	afterAs = regexp.MustCompile(`(?i)\bas\s*$`)
	// namesQuery matches what follows the name of a query of WITH.
	namesQuery = regexp.MustCompile(`(?i)^\s*(?:as\b|\()`)
	// signs stand for the operators that are words.
	signs = map[string]byte{"div": '/', "mod": '/', "regexp": '~', "rlike": '~', "interval": '+'}
)

// mask returns SQL in PostgreSQL's spelling, with everything at the same offset. The result need not mean the same.
// It only has to have the same operands.
func mask(d sqldialect.Dialect, sql string) string {
	if d == sqldialect.PostgreSQL {
		return sql
	}
	out, intervals := []byte(sql), 0
	for _, m := range foreign[d].FindAllStringIndex(sql, -1) {
		part, to := sql[m[0]:m[1]], out[m[0]:m[1]]
		fill := func(edge, inner byte) {
			for i := range to {
				to[i] = inner
			}
			to[0], to[len(to)-1] = edge, edge
		}
		switch word := strings.ToLower(strings.TrimSpace(part)); {
		case part[0] == '`':
			to[0], to[len(to)-1] = '"', '"'
		case isLetter(part[0]) && strings.HasSuffix(part, "("):
			to[0] = '_'
		case d == sqldialect.SQLite, part[0] == '"' && afterAs.MatchString(sql[max(0, m[0]-20):m[0]]):
		case part[0] == '"', part[0] == '\'' && strings.Contains(part, `\`):
			fill('\'', '_')
		case part[0] == '\'':
		case part == "||", part == "&&":
			refuse(m[0], "what %s means depends on the server's sql_mode: write concat(), OR or AND", part)
		case part == "--":
			refuse(m[0], "MySQL takes -- without a space for two minus signs: put a space behind it, or between them")
		case part == "@":
			refuse(m[0], "a variable can change while the tables don't: write its value")
		case strings.HasPrefix(part, "/*!"), strings.HasPrefix(part, "/*M!"):
			refuse(m[0], "MySQL executes this comment: write its content without it")
		case strings.HasPrefix(word, "with"): // WITH ROLLUP becomes one more element of GROUP BY
			if !namesQuery.MatchString(sql[m[1]:]) {
				copy(to, ",   ")
			}
		case signs[word] != 0:
			if fill(' ', ' '); word == "interval" {
				intervals++
			}
			to[0] = signs[word]
		case !isLetter(part[0]), strings.HasPrefix(word, "separator"): // a comment, or see [source.separator]
			fill(' ', ' ')
		case intervals > 0 && sql[m[0]-1] != '.': // INTERVAL 1 DAY becomes + 1 ::_
			fill('_', '_')
			to[0], to[1], intervals = ':', ':', intervals-1
		}
	}
	return string(out)
}

// separator returns the SEPARATOR clause of a call, or "". It has no tokens, because [mask] hides it.
func (s *source) separator(call *ast.FuncCall) string {
	if s.dialect != sqldialect.MySQL || call == nil || s.word(s.index(call.Location)) != "group_concat" {
		return ""
	}
	end := s.index(call.Location) + 1
	for depth := 1; depth > 0 && end < len(s.tokens)-1; depth += nesting[s.word(end)] {
		end++
	}
	for _, part := range foreign[sqldialect.MySQL].FindAllString(s.sql[s.tokens[end-1].End:s.tokens[end].Start], -1) {
		if isLetter(part[0]) {
			return " " + part
		}
	}
	return ""
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
