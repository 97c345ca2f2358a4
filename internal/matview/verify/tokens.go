package verify

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// token is a word, a string, a sign, or a pair of parentheses or brackets with their content.
type token struct {
	before string // spaces and comments
	text   string // of a pair, the opening sign
	inner  tokens
}

// tokens is a piece of SQL. The database has accepted it, so it is not checked again.
type tokens []*token

const (
	word    = `[\w$\x{80}-\x{10FFFF}]+`
	escaped = `(?:'(?:[^'\\]|\\.)*')+`
)

// The compiler reads SQL with package sqllex. These patterns are independent, so that they don't repeat its mistakes.
var (
	spaces = [3]*regexp.Regexp{
		sqldialect.SQLite:     regexp.MustCompile(`^(?s:[\s\x{FEFF}]|--[^\n]*|/\*.*?(?:\*/|$))*`),
		sqldialect.PostgreSQL: regexp.MustCompile(`^(?:[\s\v]|--[^\r\n]*)*`),
		sqldialect.MySQL:      regexp.MustCompile(`^(?s:[\s\v]|--(?:\n|$|[\x00- \x7f][^\n]*)|#[^\n]*|/\*.*?\*/)*`),
	}
	lexemes = [3]*regexp.Regexp{
		sqldialect.SQLite:     regexp.MustCompile(`^(?s:(?:'[^']*')+|(?:"[^"]*")+|(?:\x60[^\x60]*\x60)+|\[[^]]*]|` + word + `|.)`),
		sqldialect.PostgreSQL: regexp.MustCompile(`^(?s:[eE]` + escaped + `(?:\s+` + escaped + `)*|(?:[uU]&)?(?:(?:'[^']*')+|(?:"[^"]*")+)|` + word + `|.)`),
		sqldialect.MySQL:      regexp.MustCompile(`^(?s:` + escaped + `|(?:"(?:[^"\\]|\\.)*")+|(?:\x60[^\x60]*\x60)+|` + word + `|.)`),
	}
	dollarTag   = regexp.MustCompile(`^\$[\w\x{80}-\x{10FFFF}]*\$`)
	commentEdge = regexp.MustCompile(`/\*|\*/|$`)
	identifier  = regexp.MustCompile(`^(?:["\x60\pL_]|\[.)`)
	closing     = map[string]string{"(": ")", "[": "]"}
)

// leadingSpace returns the white space and the comments at the start of some SQL.
func leadingSpace(d sqldialect.Dialect, sql string) string {
	n := len(spaces[d].FindString(sql))
	// Only PostgreSQL's block comments are left here. They nest, which no pattern can match.
	for depth := 0; n < len(sql) && (depth > 0 || strings.HasPrefix(sql[n:], "/*")); {
		n += commentEdge.FindStringIndex(sql[n:])[1]
		if strings.HasSuffix(sql[:n], "/*") {
			depth++
		} else {
			depth--
		}
		if depth == 0 {
			n += len(spaces[d].FindString(sql[n:]))
		}
	}
	return sql[:n]
}

// leadingLexeme returns the word, string or sign at the start of some SQL.
func leadingLexeme(d sqldialect.Dialect, sql string) string {
	if tag := dollarTag.FindString(sql); tag != "" && d == sqldialect.PostgreSQL {
		_, rest, _ := strings.Cut(sql[len(tag):], tag)
		return sql[:len(sql)-len(rest)]
	}
	return lexemes[d].FindString(sql)
}

func lex(d sqldialect.Dialect, sql string) tokens {
	open := []*token{{}}
	for {
		t := &token{before: leadingSpace(d, sql)}
		t.text = leadingLexeme(d, sql[len(t.before):])
		sql = sql[len(t.before)+len(t.text):]
		last := open[len(open)-1]
		switch t.text {
		case "":
			return open[0].inner
		case closing[last.text]:
			open = open[:len(open)-1]
		default:
			last.inner = append(last.inner, t)
			if closing[t.text] != "" {
				open = append(open, t)
			}
		}
	}
}

// raw returns SQL that is only written, and never read again.
func raw(sql string) *token { return &token{before: " ", text: sql} }

func (t *token) String() string { return t.before + t.text + t.inner.String() + closing[t.text] }

func (ts tokens) String() string {
	var b strings.Builder
	for _, t := range ts {
		b.WriteString(t.String())
	}
	return b.String()
}

// word returns a token in lower case, or "" if there is none at that index.
func (ts tokens) word(i int) string {
	if i < 0 || i >= len(ts) {
		return ""
	}
	return strings.ToLower(ts[i].text)
}

// is reports whether a token is one of some keywords or signs, and not a name that is spelled so.
func (ts tokens) is(i int, words ...string) bool {
	return slices.Contains(words, ts.word(i)) && (ts.word(i) == "(" || ts.word(i-1) != "." && ts.word(i-1) != "as")
}

// index returns the first of some keywords, or else the number of tokens.
func (ts tokens) index(words ...string) int {
	for i := range ts {
		if ts.is(i, words...) {
			return i
		}
	}
	return len(ts)
}

func (ts tokens) has(words ...string) bool { return ts.index(words...) < len(ts) }

// hasAnywhere is like has, but also looks into parentheses.
func (ts tokens) hasAnywhere(words ...string) bool {
	return ts.has(words...) || slices.ContainsFunc(ts, func(t *token) bool { return t.inner.hasAnywhere(words...) })
}

// isName reports whether a token can be a name.
func (ts tokens) isName(i int) bool { return identifier.MatchString(ts.word(i)) }

// list splits at the commas.
func (ts tokens) list() []tokens {
	var all []tokens
	for len(ts) > 0 {
		end := ts.index(",")
		all = append(all, ts[:end:end])
		ts = ts[min(end+1, len(ts)):]
	}
	return all
}

// isQuery reports whether the content of parentheses is a query.
func (ts tokens) isQuery() bool {
	if ts.is(0, "(") {
		return ts[0].inner.isQuery() && (len(ts) == 1 || ts.is(1, "union", "intersect", "except", "order", "limit", "offset", "fetch"))
	}
	return ts.is(0, "select", "with", "values")
}

// folded returns a name in the form in which it is compared.
func folded(name string) string { return strings.ToLower(strings.Trim(name, "\"`[]")) }
