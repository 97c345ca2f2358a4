package portable

import (
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

type tokenKind int

const (
	symbol      tokenKind = iota // an operator or punctuation
	word                         // a keyword, or a name without quotes
	quoted                       // a name in quotes
	number                       // such as 1, 1.50 or 1e3
	text                         // a string in quotes
	placeholder                  // such as ?, $1 or :name
)

// token is a part of a query, with its edits. The query is space + before + source + after of all
// tokens.
type token struct {
	kind   tokenKind
	space  string // the white space and the comments in front of it
	source string
	key    string // a symbol; or a word or a name, in lower case and without quotes
	closer int    // of an opening parenthesis: the index of its partner, or of the last token

	before, after string
	collates      bool // after has the collation for decimals

	argument int       // of a placeholder: its index; -1 if it has a name
	want     valueType // of a placeholder: the type that its context asks for
	strict   bool      // of a placeholder: an argument that is not a decimal is an error
	optional bool      // of a placeholder: the query may test it for '', so "" is no error
}

// is reports whether the token is one of some keywords or symbols.
func (t *token) is(keys ...string) bool {
	for _, key := range keys {
		if t.key == key && (t.kind == word || t.kind == symbol) {
			return true
		}
	}
	return false
}

func (t *token) isName() bool { return t.kind == word || t.kind == quoted }

// tokenize splits a query. The last token is empty, and has the space at the end.
func tokenize(d sqldialect.Dialect, query string) []token {
	var all []token
	var open []int
	for {
		t := token{space: query[:spaceLength(d, query)]}
		query = query[len(t.space):]
		if query == "" {
			for _, i := range open {
				all[i].closer = len(all)
			}
			return append(all, t)
		}
		var length int
		t.kind, length = nextToken(d, query)
		t.source = query[:length]
		query = query[length:]
		switch t.kind {
		case symbol, word:
			t.key = strings.ToLower(t.source)
		case quoted:
			t.key = strings.ToLower(strings.Trim(t.source, "\"`[]"))
		}
		switch {
		case t.is("("):
			open = append(open, len(all))
		case t.is(")") && len(open) > 0:
			all[open[len(open)-1]].closer = len(all)
			open = open[:len(open)-1]
		}
		all = append(all, t)
	}
}

// spaceLength returns the length of the white space and the comments at the start of s.
func spaceLength(d sqldialect.Dialect, s string) (n int) {
	for n < len(s) {
		rest := s[n:]
		dashes := strings.HasPrefix(rest, "--") && (d != sqldialect.MySQL || len(rest) == 2 || rest[2] <= ' ')
		switch {
		case rest[0] <= ' ':
			n++
		case dashes, rest[0] == '#' && d == sqldialect.MySQL:
			n += through(rest, 1, "\n")
		case strings.HasPrefix(rest, "/*") && d == sqldialect.PostgreSQL:
			n += nestedComment(rest)
		case strings.HasPrefix(rest, "/*"):
			n += through(rest, 2, "*/")
		default:
			return n
		}
	}
	return n
}

// through returns the length of s up to and including the first end after from, or that of all s.
func through(s string, from int, end string) int {
	if i := strings.Index(s[from:], end); i >= 0 {
		return from + i + len(end)
	}
	return len(s)
}

func nestedComment(s string) int {
	depth := 0
	for i := 0; i+1 < len(s); i++ {
		switch s[i : i+2] {
		case "/*":
			depth++
			i++
		case "*/":
			depth--
			i++
		}
		if depth == 0 {
			return i + 1
		}
	}
	return len(s)
}

// nextToken returns the kind and the length of the token at the start of s.
func nextToken(d sqldialect.Dialect, s string) (tokenKind, int) {
	postgres := d == sqldialect.PostgreSQL
	switch c := s[0]; {
	case c == '\'', c == '"' && d == sqldialect.MySQL:
		return text, quotedLength(s, d == sqldialect.MySQL)
	case postgres && (strings.HasPrefix(s, "e'") || strings.HasPrefix(s, "E'")):
		return text, 1 + quotedLength(s[1:], true)
	case c == '"', c == '`' && !postgres:
		return quoted, quotedLength(s, false)
	case c == '[' && d == sqldialect.SQLite:
		return quoted, through(s, 1, "]")
	case c == '?', c == '$' && span(s, 1, isDigit) > 1:
		return placeholder, span(s, 1, isDigit)
	case c == '$' && postgres:
		return dollarQuoted(s)
	case strings.IndexByte("$:@", c) >= 0 && d == sqldialect.SQLite:
		return placeholder, span(s, 1, inWord)
	case isDigit(c), c == '.' && span(s, 1, isDigit) > 1:
		return number, numberLength(s)
	case inWord(c):
		return word, span(s, 1, inWord)
	}
	for _, operator := range [...]string{"<=>", "->>", "<=", ">=", "<>", "!=", "==", "||", "<<", ">>", "->", "::", "&&"} {
		if strings.HasPrefix(s, operator) {
			return symbol, len(operator)
		}
	}
	return symbol, 1
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func inWord(c byte) bool {
	return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' || c == '$' || c >= 0x80
}

// span returns the index of the first byte after from that is not in a class.
func span(s string, from int, in func(byte) bool) int {
	for from < len(s) && in(s[from]) {
		from++
	}
	return from
}

func numberLength(s string) int {
	inNumber := func(c byte) bool { return inWord(c) || c == '.' }
	n := span(s, 0, inNumber)
	if s[n-1]|0x20 == 'e' && n < len(s) && (s[n] == '+' || s[n] == '-') && !strings.ContainsAny(s[:n], "xX") {
		return span(s, n+1, isDigit)
	}
	return n
}

// quotedLength returns the length of a string or a name, in which a doubled quote stands for one.
func quotedLength(s string, backslashes bool) int {
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] == '\\' && backslashes, s[i] == s[0] && i+1 < len(s) && s[i+1] == s[0]:
			i++
		case s[i] == s[0]:
			return i + 1
		}
	}
	return len(s)
}

// dollarQuoted reads a string of PostgreSQL such as $tag$text$tag$.
func dollarQuoted(s string) (tokenKind, int) {
	n := span(s, 1, func(c byte) bool { return c != '$' && inWord(c) })
	if n == len(s) || s[n] != '$' {
		return symbol, 1
	}
	return text, through(s, n+1, s[:n+1])
}

// numberPlaceholders finds the argument of each placeholder, and returns how many arguments they
// need.
func numberPlaceholders(d sqldialect.Dialect, all []token) (arguments int) {
	for i := range all {
		t := &all[i]
		if t.kind != placeholder {
			continue
		}
		n, err := strconv.Atoi(t.source[1:])
		switch {
		case t.source[0] == '?' && d == sqldialect.PostgreSQL && i > 0 && isOperator(all, i):
			t.kind = symbol // an operator of jsonb or hstore
			t.key = t.source
			continue
		case t.source == "?":
			n = arguments + 1
		case err != nil:
			n = 0
		}
		t.argument = n - 1
		arguments = max(arguments, n)
	}
	return arguments
}

// isOperator reports whether a question mark follows a value. Columns can have the names of some
// keywords, so it also looks at the other tokens around it.
func isOperator(all []token, i int) bool {
	qualified := i > 1 && all[i-2].is(".") && all[i-1].isName()
	next := &all[i+1]
	named := next.is("@") && all[i+2].kind == word && all[i+2].space == "" // an argument of pgx
	return endsOperand(&all[i-1]) || qualified || named || next.kind == text
}

// endsOperand reports whether an operator may follow a token, and not a value.
func endsOperand(t *token) bool {
	if t.kind == symbol {
		return t.is(")", "]")
	}
	return !t.is("select", "distinct", "all", "where", "and", "or", "not", "on", "having", "by", "limit", "offset", "first", "next",
		"case", "when", "then", "else", "like", "ilike", "to", "escape", "between", "symmetric", "from", "for", "in", "zone",
		"rows", "range", "groups", "placing", "both", "leading", "trailing", "variadic")
}
