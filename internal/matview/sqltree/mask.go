package sqltree

import (
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

var (
	// keywordCalls are ordinary functions elsewhere, and have a syntax of their own in PostgreSQL.
	keywordCalls = strings.Fields(`current_date current_time current_timestamp localtime localtimestamp isnull
		json json_array json_arrayagg json_object json_objectagg json_value time timestamp`)
	// units end an INTERVAL in MySQL.
	units = strings.Fields(`year quarter month week day hour minute second microsecond year_month day_hour day_minute day_second
		day_microsecond hour_minute hour_second hour_microsecond minute_second minute_microsecond second_microsecond`)
	// signs stand for the operators that are words.
	signs = map[string]byte{"div": '/', "mod": '/', "regexp": '~', "rlike": '~', "interval": '+'}
)

// mask returns SQL in PostgreSQL's spelling, with everything at the same offset. The result need not mean the same.
// It only has to have the same operands.
func mask(d sqldialect.Dialect, sql string) string {
	if d == sqldialect.PostgreSQL {
		return sql
	}
	out := []byte(strings.ReplaceAll(sql, "\uFEFF", "   ")) // between tokens, a byte order mark is white space
	for t := range sqllex.All(d, sql) {
		to := out[t.Start:t.End()]
		copy(to, t.Text)
		switch {
		case t.Unterminated: // the parser reports that
		case t.Kind == sqllex.Executable:
			refuse(t.Start, "MySQL executes this comment: write its content without it")
		case t.Kind == sqllex.Comment:
			fill(to, ' ', ' ')
		case t.Text[0] == '`':
			copy(to, strings.ReplaceAll(t.Text, "`", `"`))
		case t.Is(keywordCalls...) && strings.HasPrefix(sql[t.End():], "("):
			to[0] = '_'
		}
	}
	if d == sqldialect.MySQL {
		maskMySQL(out, sql)
	}
	return string(out)
}

// maskMySQL overwrites in out what only MySQL has.
func maskMySQL(out []byte, sql string) {
	tokens := sqllex.Scan(sqldialect.MySQL, sql)
	intervals := 0 // that still lack their unit
	for i, t := range tokens {
		to := out[t.Start:t.End()]
		before, next := tokens.At(i-1), tokens.At(i+1)
		switch sign := signs[strings.ToLower(t.Text)]; {
		case t.Unterminated:
		case isSeparator(t, next), isSeparator(before, t):
			fill(to, ' ', ' ')
		case t.Text[0] == '"' && !before.Is("as"), t.Text[0] == '\'' && strings.Contains(t.Text, `\`):
			fill(to, '\'', '_')
		case t.Is("||", "&&"):
			refuse(t.Start, "what %s means depends on the server's sql_mode: write concat(), OR or AND", t.Text)
		case strings.HasPrefix(sql[t.Start:], "--"):
			refuse(t.Start, "MySQL takes -- without a space for two minus signs: put a space behind it, or between them")
		case t.Is("@"):
			refuse(t.Start, "a variable can change while the tables don't: write its value")
		case t.Is("with") && next.Is("rollup") && !tokens.At(i+2).Is("as", "("): // becomes one more element of GROUP BY
			copy(to, ",   ")
		case sign != 0 && next.Start > t.End() && !before.Is("."):
			fill(to, ' ', ' ')
			to[0] = sign
			if t.Is("interval") {
				intervals++
			}
		case t.Is(units...) && strings.HasPrefix(sql[t.End():], "("):
			to[0] = '_'
		case t.Is(units...) && intervals > 0 && !before.Is("."): // INTERVAL 1 DAY becomes + 1 ::_
			fill(to, '_', '_')
			copy(to, "::")
			intervals--
		}
	}
}

func fill(token []byte, edge, inner byte) {
	for i := range token {
		token[i] = inner
	}
	token[0] = edge
	token[len(token)-1] = edge
}

// isSeparator reports whether two tokens are the clause that ends the arguments of group_concat.
func isSeparator(keyword, value sqllex.Token) bool {
	return keyword.Is("separator") && (value.Kind == sqllex.String || value.Kind == sqllex.Number)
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
	hidden := s.sql[s.tokens[end-1].End:s.tokens[end].Start]
	if clause := sqllex.Scan(s.dialect, hidden); len(clause) > 1 {
		return " " + hidden[clause[0].Start:clause[1].End()]
	}
	return ""
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
